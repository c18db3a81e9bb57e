package config

import (
	"strings"

	"isthmus.dev/isthmus/rule"
)

// annotationUnreachable on MeshSettings selects a [rule.UnreachablePolicy]. Istio has no such field.
const annotationUnreachable = "isthmus.dev/unreachable-exporters"

// unreachablePolicy returns the policy that the object selects, or none.
func (m *maker) unreachablePolicy() rule.UnreachablePolicy {
	value := m.meta.Annotations[annotationUnreachable]
	for _, p := range []rule.UnreachablePolicy{"", rule.UnreachableServe, rule.UnreachableDemote, rule.UnreachableWithdraw} {
		if strings.EqualFold(value, string(p)) {
			return p
		}
	}
	m.invalid([]any{"metadata", "annotations"}, "%s: unknown value %q", annotationUnreachable, value)(
		"use %s, %s or %s", rule.UnreachableServe, rule.UnreachableDemote, rule.UnreachableWithdraw)
	return ""
}
