package build

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// maxExportedSplits limits the subsets in the distinct splits of one service that another cluster may export. Each can cost
// every client an Envoy cluster. A split among all siblings needs none, and fails over beyond the limit too.
const maxExportedSplits = 32

// splitsOf returns [translate.Host.Splits]: those of any route in this cluster, and those of the owner's exported routes.
func splitsOf(s *world.Snapshot, h *translate.Host) [][]string {
	if !hasSubsets(h) {
		return nil
	}
	names := []mesh.Host{h.Name}
	if h.Outside == nil {
		names = []mesh.Host{h.Service.LocalHost(), h.Service.ClusterSetHost()}
	}
	var out, exported [][]string
	for _, name := range names {
		if senders := s.Senders.At(name); senders != nil {
			for sender := range senders.Keys() {
				for _, t := range routingsOf(s, sender) {
					out = appendSplits(out, t, names)
				}
			}
		}
	}
	for _, p := range h.Producers {
		for _, t := range p.Traffic {
			if p.Cluster == h.Owner {
				exported = appendSplits(exported, t, names)
			}
		}
	}
	size := 0
	for _, split := range distinct(exported) {
		if size += len(split); size <= maxExportedSplits {
			out = append(out, split)
		}
	}
	return distinct(out)
}

func hasSubsets(h *translate.Host) bool {
	defines := func(w rule.Written[rule.Policy]) bool { return len(w.Rule.Subsets) > 0 }
	return h.Rules != nil && slices.ContainsFunc(h.Rules.Policies, defines) ||
		slices.ContainsFunc(h.Producers, func(p *rule.Producer) bool { return len(p.Policies) > 0 })
}

func distinct(splits [][]string) [][]string {
	slices.SortFunc(splits, slices.Compare)
	return slices.CompactFunc(splits, slices.Equal)
}

// routingsOf returns an object's routings that can name subsets: for sidecars, and for gateways.
func routingsOf(s *world.Snapshot, name mesh.ObjectName) []*rule.Traffic {
	var out []*rule.Traffic
	value := s.Objects.At(name)
	if value == nil {
		return nil
	}
	o, _ := (*value).(*rule.Object)
	if o != nil && o.Traffic != nil {
		out = append(out, o.Traffic)
	}
	if o != nil && o.Gated != nil {
		out = append(out, &o.Gated.Traffic)
	}
	return out
}

// appendSplits appends the splits of a routing among the subsets of one service. Linking decides whether the service's two
// names mean the same host, so a route counts for each name, and for both together.
func appendSplits(out [][]string, t *rule.Traffic, names []mesh.Host) [][]string {
	add := func(targets []rule.Target) {
		if len(targets) < 2 {
			return
		}
		for _, of := range [][]mesh.Host{names, names[:1], names[1:]} {
			var split []string
			for i := range targets {
				if to := &targets[i]; to.Weight > 0 && !to.Pinned && slices.Contains(of, to.Host) {
					split = append(split, to.Subset)
				}
			}
			slices.Sort(split)
			if split = slices.Compact(split); len(split) > 1 {
				out = append(out, split)
			}
		}
	}
	for i := range t.HTTP {
		add(t.HTTP[i].Targets)
	}
	for _, r := range slices.Concat(t.TLS, t.TCP) {
		add(r.Targets)
	}
	return out
}

// markSplits reports the hosts whose splits a changed object has changed. Its routes may be those of another host.
func (st *step) markSplits(changed func(mesh.Host)) {
	targets := map[mesh.Host]bool{}
	for name := range immutable.Diff(st.old.Objects, st.new.Objects) {
		for _, t := range slices.Concat(routingsOf(st.old, name), routingsOf(st.new, name)) {
			t.AddTargets(targets)
		}
	}
	for target := range targets {
		hosts := []mesh.Host{target}
		if service, _, ok := mesh.ParseHost(target); ok {
			hosts = []mesh.Host{service.LocalHost(), service.ClusterSetHost()}
		}
		for _, host := range hosts {
			b := st.hosts.At(host)
			if b != nil && b.host != nil && !slices.EqualFunc(b.host.Splits, splitsOf(st.new, b.host), slices.Equal) {
				changed(host)
			}
		}
	}
}
