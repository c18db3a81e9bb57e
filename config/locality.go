package config

import (
	"maps"
	"slices"
	"strings"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const maxAreas = 64

// meshLocalityFields are the default for hosts whose DestinationRule and Service set no locality order.
var meshLocalityFields = beneath([]string{"spec.localityLbSetting"}, []field{
	{path: "enabled", standard: "true", ours: "no zone preference on Kubernetes", test: "translate TestZoneOrder",
		note: "`true` makes clients prefer their own zone, also without `outlierDetection`. `false` spreads requests over all zones; other clusters remain a fallback. A DestinationRule's `localityLbSetting` and a Service's `trafficDistribution` take precedence."},
	{path: "failover.from", test: "translate TestZoneOrder"},
	{path: "failover.to", test: "translate TestZoneOrder"},
	{path: "distribute.from", note: "As in a [DestinationRule](destinationrule.md).", test: "translate TestZoneOrder"},
	{path: "distribute.to", note: "Does not apply to a host that no listed region exports. A host that has no endpoint in the listed zones, or that uses `consistentHash`, only stays in the listed regions.", test: "translate TestZoneOrder"},
	{path: "failoverPriority", note: "As in a [DestinationRule](destinationrule.md).", test: "translate TestZoneOrder"},
})

func (m *maker) locality(lb *istio.LocalityLoadBalancerSetting, at []any) *rule.Locality {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	out := &rule.Locality{Origin: m.origin(at...), Disabled: lb.Enabled != nil && !lb.Enabled.Value, Failover: m.failover(lb.Failover, steps)}
	if max(len(lb.Failover), len(lb.Distribute), len(lb.FailoverPriority)) > maxAreas {
		m.invalid(at, "more than %d localities", maxAreas)
		return out
	}
	for i, d := range lb.Distribute {
		from := m.place(d.GetFrom(), steps("distribute", i, "from"))
		for _, before := range out.Distribute {
			if before.From.Overlaps(from) {
				m.invalid(steps("distribute", i, "from"), "%q overlaps an earlier locality", d.GetFrom())
			}
		}
		out.Distribute = append(out.Distribute, rule.Distribution{From: from, To: m.shares(d.GetTo(), steps("distribute", i, "to"))})
	}
	for i, s := range lb.FailoverPriority {
		label, value, _ := strings.Cut(s, "=")
		if label == "" || strings.HasSuffix(s, "=") {
			m.invalid(steps("failoverPriority", i), "%q is not a supported topology label", s)("write LABEL or LABEL=VALUE")
		}
		if !slices.Contains([]string{mesh.LabelRegion, mesh.LabelZone, mesh.LabelCluster, mesh.LabelNetwork}, label) {
			m.warning(mesh.CodeNoEffect, steps("failoverPriority", i), "%q is ignored: endpoints are ranked only by labels that every cluster knows for them", s)(
				"use %s, %s, %s or %s, optionally with =VALUE; for other labels, use subsets", mesh.LabelRegion, mesh.LabelZone, mesh.LabelCluster, mesh.LabelNetwork)
			continue
		}
		out.Priority = append(out.Priority, rule.Near{Label: label, Value: value})
	}
	if min(len(lb.Failover), 1)+min(len(lb.Distribute), 1)+min(len(out.Priority), 1) > 1 {
		m.invalid(at, "only one of distribute, failover and failoverPriority can be set: each replaces the order of localities")(
			"keep one of them; failover alone already prefers the client's zone, cluster and region")
	}
	return out
}

// shares are those of places, by name.
func (m *maker) shares(to map[string]uint32, at []any) []rule.Share {
	var out []rule.Share
	sum := uint64(0)
	if len(to) > maxAreas {
		m.invalid(at, "more than %d localities", maxAreas)
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(to)) {
		place := m.place(name, append(slices.Clone(at), name))
		for _, before := range out {
			if before.Overlaps(place) {
				m.invalid(append(slices.Clone(at), name), "%q overlaps another locality", name)
			}
		}
		if to[name] == 0 {
			m.invalid(append(slices.Clone(at), name), "the weight is 0")("remove the locality: unlisted localities receive no traffic")
		}
		out, sum = append(out, rule.Share{Area: place, Percent: to[name]}), sum+uint64(to[name])
	}
	if sum != 100 {
		m.invalid(at, "the weights add up to %d, not 100", sum)
	}
	return out
}

// place reads region, region/zone or region/zone/subzone, where * is any. There are no subzones.
func (m *maker) place(s string, at []any) rule.Area {
	parts := strings.Split(s, "/")
	valid := len(parts) <= 3
	for i, part := range parts {
		valid = valid && part != "" && len(part) <= 63 && printable(part) && (part == "*" || !strings.Contains(part, "*") && (i == 0 || parts[i-1] != "") && i < 2)
		if part == "*" {
			parts[i] = ""
		}
	}
	if !valid {
		m.invalid(at, "%q is not a valid locality", s)("use REGION, REGION/ZONE or *; subzones are not supported")
	}
	return rule.Area{Region: parts[0], Zone: append(parts, "")[1]}
}

func (m *maker) failover(all []*istio.LocalityLoadBalancerSetting_Failover, steps func(...any) []any) map[string]string {
	out := map[string]string{}
	for i, f := range all {
		if f.GetFrom() == "" || f.GetTo() == "" || f.GetFrom() == f.GetTo() {
			m.invalid(steps("failover", i), "failover needs two different regions, from and to")
			continue
		}
		if to, twice := out[f.From]; twice {
			m.warning(mesh.CodeNoEffect, steps("failover", i, "from"), "region %q has two failover entries, to %q and to %q, and only the first applies", f.From, to, f.To)(
				"keep one of the two: all other regions follow the first")
			continue
		}
		for _, side := range []struct{ field, region string }{{"from", f.From}, {"to", f.To}} {
			if !regionName(side.region) {
				m.invalid(steps("failover", i, side.field), "%q is not a region: failover is between regions, not zones", side.region)("use only the region name, as shown by isthmus cluster list")
			}
		}
		out[f.From] = f.To
	}
	return out
}

// regionName tells whether s can be a region; what has a slash is a zone (Istio's region/zone/subzone).
func regionName(s string) bool {
	return len(s) <= 63 && printable(s) && !slices.Contains([]byte(s), '/')
}
