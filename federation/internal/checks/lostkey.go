package checks

import (
	"fmt"

	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/several"
)

// checkLostKeys warns while proxies accept the previous key of a member that rejoined without its state.
func checkLostKeys(m *membership.Membership) []health.Check {
	d := m.Roster().Current()
	var names []string
	for _, name := range m.LostKeys() {
		names = append(names, string(name))
	}
	if d == nil || len(names) == 0 {
		return nil
	}
	fix := fmt.Sprintf("rotate the root CA on the authority cluster (%s): isthmus trust rotate", d.Authority().Name)
	if d.Rotation != nil {
		fix = "wait for the root CA rotation: isthmus trust status; if this warning remains afterwards, " + fix
	}
	return []health.Check{{
		ID: "lost-key", Status: health.Warn, Hint: fix,
		Message: "proxies still accept the lost intermediate CA key of clusters that rejoined without their state: " + several.Of(names, 5),
	}}
}
