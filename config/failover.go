package config

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

// spill returns the object's settings for spill-over.
func (m *maker) spill() rule.Spill {
	onLoad, threshold := m.setting(settings.SpillOnLoad), m.setting(settings.FailoverThreshold)
	return rule.Spill{OnLoad: onLoad.Bool, HasOnLoad: onLoad.Set, Threshold: uint8(threshold.Int), HasThreshold: threshold.Set}
}

// checkSpillOnLoad reports a DestinationRule that requests both spill-over by load and consistent hashing.
func (m *maker) checkSpillOnLoad(p *rule.Policy) {
	hashed := func(s rule.Settings) bool { return s.Hashed(true) }
	if p.Spill.OnLoad && slices.ContainsFunc(p.All(), hashed) {
		m.warning(mesh.CodeNoEffect, []any{"metadata", "annotations", settings.SpillOnLoad.Key},
			"%s has no effect where consistentHash applies, which keeps each key on one endpoint", settings.SpillOnLoad.Key)(
			"remove the annotation or consistentHash")
	}
}

// pinsSplits reports whether a VirtualService turns failover between the destinations of its routes off.
func (m *maker) pinsSplits() bool {
	failover := m.setting(settings.Failover)
	return failover.Set && !failover.Bool
}
