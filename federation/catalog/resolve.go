package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// export is one cluster's side of the conflict resolution.
type export struct {
	cluster mesh.ClusterName
	traits  mesh.Traits
	// complete is false for an exporter that sends only TCP ports: a plain machine, or an earlier release.
	complete bool
}

// property is something that exporters can disagree about. value returns "" where the property does not apply.
type property struct {
	reason, name string
	value        func(*mesh.Traits) string
	same         func(a, b *mesh.Traits) bool // nil: compare the values
}

// ResolveImport applies the conflict resolution of KEP-1645: the oldest export decides, and ports are merged from the oldest to the
// youngest. An export is never older than its cluster's admission, so that no member wins by a forged creation time. Exports
// of the same age keep the order of the federation document.
func ResolveImport(i *mesh.Import, t *mesh.Trust) mesh.ImportSpec {
	all := make([]export, len(i.Exporters))
	for k := range i.Exporters {
		all[k] = exportOf(&i.Exporters[k], t)
	}
	slices.SortStableFunc(all, func(a, b export) int { return cmp.Compare(a.traits.Created, b.traits.Created) })
	winner := &all[0]
	out := mesh.ImportSpec{Traits: winner.traits, Winner: winner.cluster}
	out.Ports = slices.Clip(out.Ports)
	for _, e := range all[1:] {
		for _, p := range e.traits.Ports {
			clashes := func(q mesh.DeclaredPort) bool {
				return q.Name == p.Name || q.Number == p.Number && q.Transport == p.Transport
			}
			if len(out.Ports) < MaxPorts && !slices.ContainsFunc(out.Ports, clashes) {
				out.Ports = append(out.Ports, p)
			}
		}
		out.Differences = append(out.Differences, differences(winner, &e)...)
	}
	return out
}

func exportOf(e *mesh.Exporter, t *mesh.Trust) export {
	var traits *mesh.Traits
	var ports []mesh.Port
	if e.Local != nil {
		traits, ports = e.Local.ExportedTraits(), e.Local.Ports
	} else {
		traits, ports = e.Remote.Traits, e.Remote.Ports
	}
	out := export{cluster: e.Cluster, complete: traits != nil}
	if out.complete {
		out.traits = *traits
	} else {
		for _, p := range ports {
			out.traits.Ports = append(out.traits.Ports, mesh.DeclaredPort{Name: p.Name, Number: p.Number, Transport: mesh.TransportTCP})
		}
	}
	if m, ok := t.Member(e.Cluster); ok {
		out.traits.Created = max(out.traits.Created, m.Admitted)
	}
	return out
}

func differences(winner, other *export) (out []mesh.Difference) {
	a, b := winner.traits, other.traits
	if !winner.complete || !other.complete {
		a, b = commonPart(a), commonPart(b)
	}
	for _, p := range properties() {
		ours, theirs := p.value(&a), p.value(&b)
		if p.same != nil && !p.same(&a, &b) || p.same == nil && ours != theirs && ours != "" && theirs != "" {
			out = append(out, mesh.Difference{Reason: p.reason, Property: p.name, Cluster: other.cluster, Value: theirs, WinnerValue: ours})
		}
	}
	return out
}

// commonPart returns the traits that every exporter sends.
func commonPart(t mesh.Traits) mesh.Traits {
	out := mesh.Traits{Headless: t.Headless}
	for _, p := range t.Ports {
		if p.AppProtocol = ""; p.Transport == mesh.TransportTCP {
			out.Ports = append(out.Ports, p)
		}
	}
	return out
}

func properties() []property {
	choose := func(is bool, yes, no string) string {
		if is {
			return yes
		}
		return no
	}
	return []property{
		{reason: "PortConflict", name: "ports", value: portsText},
		{reason: "TypeConflict", name: "type", value: func(t *mesh.Traits) string { return choose(t.Headless, "Headless", "ClusterSetIP") }},
		{reason: "SessionAffinityConflict", name: "sessionAffinity", value: func(t *mesh.Traits) string { return choose(t.AffinitySeconds > 0, "ClientIP", "None") }},
		{reason: "SessionAffinityConfigConflict", name: "session affinity timeout", value: func(t *mesh.Traits) string {
			return choose(t.AffinitySeconds > 0, fmt.Sprint(t.AffinitySeconds, " s"), "")
		}},
		{reason: "InternalTrafficPolicyConflict", name: "internalTrafficPolicy", value: func(t *mesh.Traits) string { return choose(t.NodeLocal, "Local", "Cluster") }},
		{reason: "TrafficDistributionConflict", name: "trafficDistribution", value: func(t *mesh.Traits) string { return cmp.Or(t.Distribution, "unset") }},
		{
			reason: "LabelsConflict", name: "exportedLabels", value: func(t *mesh.Traits) string { return mapText(t.Labels) },
			same: func(a, b *mesh.Traits) bool { return maps.Equal(a.Labels, b.Labels) },
		},
		{
			reason: "AnnotationsConflict", name: "exportedAnnotations", value: func(t *mesh.Traits) string { return mapText(t.Annotations) },
			same: func(a, b *mesh.Traits) bool { return maps.Equal(a.Annotations, b.Annotations) },
		},
	}
}

func portsText(t *mesh.Traits) string {
	var all []string
	for _, p := range t.Ports {
		all = append(all, strings.TrimSpace(fmt.Sprintf("%s %d/%s %s", p.Name, p.Number, p.Transport, p.AppProtocol)))
	}
	slices.Sort(all)
	return "[" + strings.Join(all, ", ") + "]"
}

// mapText shortens long maps, because the text is for a condition's message.
func mapText(m map[string]string) string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(m)) {
		all = append(all, fmt.Sprintf("%s=%.64q", key, m[key]))
	}
	return fmt.Sprintf("{%.400s}", strings.Join(all, ", "))
}
