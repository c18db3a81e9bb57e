package translate

import (
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// A destination is what an Envoy cluster's name has in the place of the subset: a subset, followed by the subsets that it falls
// back on. Only siblings, which select the same pods in different locations, fall back on each other.
//
// A split between locations gives each destination the others at lower priorities. An aggregate cluster could neither share among
// fallbacks nor rank a drained cluster last.
const (
	// fallbackMark precedes each fallback. No subset's name contains it.
	fallbackMark = "~"
	// allSiblings stands for every sibling that the rules define.
	allSiblings = "*"
)

// subsetOf returns the subset that a destination prefers.
func subsetOf(destination string) string {
	subset, _, _ := strings.Cut(destination, fallbackMark)
	return subset
}

// Destinations names the Envoy clusters of each port: the whole host, its subsets, and the subsets with their fallbacks.
//
// A subset with all its siblings exists whether or not a route uses it. The usual changes of a split therefore replace no
// Envoy cluster and no filter chain, and close no connection.
func (h *Host) Destinations(rules rule.Effective) []string {
	subsets := rules.Subsets()
	if !slices.ContainsFunc(subsets, func(name string) bool { return selectsLocation(rules, name) }) {
		return subsets
	}
	found := map[string]bool{}
	for _, split := range append([][]string{subsets[1:]}, h.Splits...) {
		for _, subset := range split {
			if destination := withFallbacks(rules, subset, split); destination != subset {
				found[destination] = true
			}
		}
	}
	return append(subsets, slices.Sorted(maps.Keys(found))...)
}

func selectsLocation(rules rule.Effective, subset string) bool {
	s, _ := rules.Subset(subset)
	if s == nil {
		return false
	}
	for label := range s.Labels {
		if mesh.IsTopology(label) {
			return true
		}
	}
	return false
}

// withFallbacks returns the destination of one subset of a split.
func withFallbacks(rules rule.Effective, subset string, split []string) string {
	fallbacks := siblings(rules, subset, split)
	switch {
	case len(fallbacks) == 0:
		return subset
	case slices.Equal(fallbacks, siblings(rules, subset, rules.Subsets()[1:])):
		fallbacks = []string{allSiblings}
	}
	return subset + fallbackMark + strings.Join(fallbacks, fallbackMark)
}

// siblings returns, sorted, those among some subsets that differ from one only by cluster, region or zone.
// The empty name is the whole host. A subset that selects no location needs no fallback.
func siblings(rules rule.Effective, subset string, among []string) []string {
	if !selectsLocation(rules, subset) {
		return nil
	}
	own, _ := rules.Subset(subset)
	var out []string
	for _, name := range among {
		var labels map[string]string
		other, defined := rules.Subset(name)
		if other != nil {
			labels = other.Labels
		}
		if defined && name != subset && hasPodLabels(labels, own.Labels) && hasPodLabels(own.Labels, labels) {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// hasPodLabels reports whether a selector has all labels of another, apart from those of locations.
func hasPodLabels(selector, of map[string]string) bool {
	for label, value := range of {
		if !mesh.IsTopology(label) && selector[label] != value {
			return false
		}
	}
	return true
}

// selector decides which endpoints belong to a destination. A nil subset is the whole host.
type selector struct {
	subset    *rule.Subset
	fallbacks []*rule.Subset
	// onlyMeshed omits the endpoints that would get plaintext.
	onlyMeshed bool
}

func selectorOf(rules rule.Effective, destination string) selector {
	subset, rest, split := strings.Cut(destination, fallbackMark)
	var s selector
	s.subset, _ = rules.Subset(subset)
	if !split {
		return s
	}
	names := strings.Split(rest, fallbackMark)
	if rest == allSiblings {
		names = siblings(rules, subset, rules.Subsets()[1:])
	}
	for _, name := range names {
		fallback, _ := rules.Subset(name)
		s.fallbacks = append(s.fallbacks, fallback)
	}
	return s
}

// selects reports whether an endpoint belongs to the destination, and whether only as a fallback.
func (s selector) selects(c mesh.ClusterName, at mesh.Locality, labels map[string]string) (selected, fallback bool) {
	if inSubset(s.subset, c, at, labels) {
		return true, false
	}
	fallback = slices.ContainsFunc(s.fallbacks, func(f *rule.Subset) bool { return inSubset(f, c, at, labels) })
	return fallback, fallback
}

// onlyFallback reports whether an exporter can have no endpoints but fallbacks.
func (s selector) onlyFallback(e *Exporter) bool {
	if len(s.fallbacks) == 0 || e.standIn != nil {
		return e.standIn != nil
	}
	return !s.subset.Selects(e.Cluster, mesh.Locality{Region: e.Region, Zone: s.subset.Labels[mesh.LabelZone]}, s.subset.Labels)
}

// failOver makes each destination of a route of h fall back on its siblings in that route. Those of weight 0 are not in route.
func failOver(h *Host, route []Resolved, rules rule.Effective, find Lookup) {
	if len(route) < 2 {
		return
	}
	for i := range route {
		r := &route[i]
		if r.Problem != "" || r.Target.Pinned || r.Target.Subset == "" {
			continue
		}
		of := rules
		if r.Host != h {
			_, of = find(r.Host.Name)
		}
		port, subset, host, _ := ClusterParts(r.Cluster)
		var split []string
		for k := range route {
			if p, other, at, _ := ClusterParts(route[k].Cluster); route[k].Problem == "" && p == port && at == host {
				split = append(split, other)
			}
		}
		destination := withFallbacks(of, subset, split)
		if destination == subset {
			continue
		}
		if strings.HasSuffix(destination, allSiblings) || slices.Contains(r.Host.Destinations(of), destination) {
			r.Cluster = ClusterName(port, destination, host)
		}
	}
}
