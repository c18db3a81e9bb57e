package config

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds/accesslog"
)

// logOperator matches an escaped percent sign, or %NAME(ARGUMENT):LENGTH%. An argument may contain parentheses and percent signs.
var logOperator = regexp.MustCompile(`%%|%[A-Z0-9_]+(?:\(.*?\))?(?::[0-9]+)?%`)

// maxNamedOperators limits the length of a finding.
const maxNamedOperators = 5

// replaceUnsupportedOperators keeps a log whose format has operators that the agent cannot fill in: a few missing values cost less
// than a missing log. The control plane replaces them, so that agents of every release can read the format.
func (m *maker) replaceUnsupportedOperators(s *rule.Sink, at []any) {
	replaced := map[string]bool{}
	replace := func(format string) string {
		if len(format) > accesslog.MaxFormat {
			return format // the caller rejects it
		}
		return logOperator.ReplaceAllStringFunc(format, func(operator string) string {
			if _, err := accesslog.ParseFormat(operator); err == nil {
				return operator
			}
			replaced[operator] = true
			if strings.HasPrefix(operator, "%START_TIME(") {
				return "%START_TIME%"
			}
			return "-"
		})
	}
	s.Text = replace(s.Text)
	for name, format := range s.Fields {
		s.Fields[name] = replace(format)
	}
	if len(replaced) == 0 {
		return
	}
	names := slices.Sorted(maps.Keys(replaced))
	if len(names) > maxNamedOperators {
		names = append(names[:maxNamedOperators], "and others")
	}
	m.warning(mesh.CodeNoEffect, at, "the access log lacks the values of unsupported command operators: %.400s", strings.Join(names, ", "))(
		"docs/reference/meshsettings.md lists the supported operators")
}
