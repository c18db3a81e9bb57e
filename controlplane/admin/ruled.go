package admin

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
)

// routeStats are the requests that each rule took.
func (s *meshServer) routeStats(r *adminpb.StatRequest, m *moment, window time.Duration) *adminpb.StatResponse {
	snapshot, now := m.snapshot, m.now()
	ruler := ruler{snapshot, map[stat.Ruled]stat.Rule{}}
	seen := stat.Seen{Now: now, Window: m.traffic.Window(now, window)}
	out := &adminpb.StatResponse{SpanMs: seen.Window.Span.Milliseconds()}
	for _, row := range stat.Routes(seen, selfOf(snapshot), ruler.by, written(snapshot)) {
		if r.GetNamespace() != "" && row.Namespace != r.GetNamespace() || r.GetName() != "" && row.Row.Name != r.GetName() {
			continue
		}
		one := newStat(&row.Row)
		if one.Rule = row.Rule.Name; row.Object != (mesh.ObjectName{}) {
			one.Object = row.Object.String()
		}
		out.Stats = append(out.Stats, one)
	}
	return out
}

// ruler knows whose rules there are.
type ruler struct {
	snapshot *world.Snapshot
	known    map[stat.Ruled]stat.Rule
}

// by gives the rule that a proxy means: the one that governs the host for its callers now, else any that has the name and may govern it. Of
// one that is gone the name is left.
func (r *ruler) by(t stat.Ruled) stat.Rule {
	if rule, found := r.known[t]; found {
		return rule
	}
	out := stat.Rule{Name: t.Route}
	for _, candidates := range r.candidates(t) {
		if i := named(candidates.HTTP, t.Route); i >= 0 {
			out = ruleOf(&candidates.HTTP[i])
			break
		}
	}
	r.known[t] = out
	return out
}

func (r *ruler) candidates(t stat.Ruled) (out []*rule.Traffic) {
	if h := build.Host(r.snapshot, t.Service); h != nil {
		if e := h.For(t.Namespace); e.Traffic != nil {
			out = append(out, e.Traffic)
		}
	}
	if set := r.snapshot.Rules.At(t.Service); set != nil {
		for _, w := range set.Traffic {
			out = append(out, w.Rule)
		}
	}
	for _, front := range r.snapshot.Fronts.All() { // gateways call, too
		for _, gated := range front.Routes {
			out = append(out, &gated.Traffic)
		}
	}
	return out
}

func named(rules []rule.HTTP, name string) int {
	for i := range rules {
		if rules[i].Name == name {
			return i
		}
	}
	return -1
}

// ruleOf is a rule as people know it.
func ruleOf(r *rule.HTTP) stat.Rule {
	name := r.Name
	if strings.HasPrefix(name, r.Object.Namespace+"/"+r.Object.Name+"[") { // it has none of its own
		name = strings.TrimPrefix(r.Path, "spec.")
	}
	return stat.Rule{Object: r.Object, Name: cmp.Or(name, r.Name)}
}

// written are all for requests that this cluster has written.
func written(s *world.Snapshot) (out []stat.Rule) {
	found := map[stat.Rule]bool{}
	add := func(t *rule.Traffic) {
		for i := range t.HTTP {
			if r := ruleOf(&t.HTTP[i]); !found[r] {
				found[r], out = true, append(out, r)
			}
		}
	}
	for _, set := range s.Rules.All() {
		for _, w := range set.Traffic {
			add(w.Rule)
		}
	}
	for _, front := range s.Fronts.All() {
		for _, gated := range front.Routes {
			add(&gated.Traffic)
		}
	}
	return out
}

// measure says beside what should become of a call what has become of such calls in the last minute. From outside people call, not workloads.
func (m *moment) measure(a *explain.Answer, out *adminpb.ExplainResponse) {
	of := m.snapshot
	caller := of.Workloads.At(a.From)
	if m.traffic == nil || caller == nil || a.Outside != "" {
		return
	}
	parts := make([]stat.Part, len(a.Shares))
	for i, share := range a.Shares {
		parts[i].Cluster, parts[i].Host = share.Cluster, share.Host
		for _, e := range share.Endpoints {
			if e.Excluded != "" {
				continue
			}
			if e.Peer.Workload == "" {
				parts[i].Workloads = nil
				break
			}
			if !slices.Contains(parts[i].Workloads, e.Peer) {
				parts[i].Workloads = append(parts[i].Workloads, e.Peer)
			}
		}
	}
	window := m.traffic.Window(m.now(), usualWindow)
	for i, share := range stat.Measured(window, traffic.Of(selfOf(of), caller), a.Host, a.Routes, parts) {
		out.Shares[i].Measured = share
	}
}
