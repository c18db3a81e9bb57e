package envoy

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// ownLogger is how the names of the agent's own loggers begin: no logger of Envoy's does.
const ownLogger = "agent"

// ownLevels parts levels into those of the agent and those of Envoy; "" is for both.
func ownLevels(all map[string]string) (own, others map[string]string) {
	own, others = map[string]string{}, map[string]string{}
	for logger, level := range all {
		if strings.HasPrefix(logger, ownLogger) || logger == "" {
			own[logger] = level
		}
		if !strings.HasPrefix(logger, ownLogger) {
			others[logger] = level
		}
	}
	return own, others
}

// setOwn sets levels of the agent.
func (e Inspector) setOwn(wanted map[string]string) error {
	if e.Levels == nil {
		return nil
	}
	return e.Levels.Set(wanted)
}

// listOwn appends the agent's loggers to Envoy's list, in its form.
func (e Inspector) listOwn(to io.Writer) error {
	if e.Levels == nil {
		return nil
	}
	all := e.Levels.All()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if _, err := fmt.Fprintf(to, "  %s: %s\n", name, all[name]); err != nil {
			return err
		}
	}
	return nil
}
