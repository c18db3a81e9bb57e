package config

import (
	"strconv"

	"isthmus.dev/isthmus/rule"
)

// annotationDryRun makes a policy evaluated but not enforced.
const annotationDryRun = "istio.io/dry-run"

// dryRun returns the effect of a policy given its dry-run annotation. Istio accepts the annotation on ALLOW and DENY
// policies, and parses it with strconv.ParseBool.
func (m *maker) dryRun(effect rule.Effect) rule.Effect {
	value, set := m.meta.Annotations[annotationDryRun]
	if !set || value == "" {
		return effect
	}
	at := []any{"metadata", "annotations", annotationDryRun}
	switch on, err := strconv.ParseBool(value); {
	case err != nil:
		m.invalid(at, "annotation %s is %q, expected a boolean", annotationDryRun, value)(`set it to "true" or "false"`)
	case !on:
	case effect == rule.Admit:
		return rule.DryRunAdmit
	case effect == rule.Refuse:
		return rule.DryRunRefuse
	default:
		m.invalid(at, "annotation %s is supported only with action ALLOW or DENY", annotationDryRun)("remove the annotation")
	}
	return effect
}
