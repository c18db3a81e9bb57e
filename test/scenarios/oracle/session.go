package oracle

import (
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// gatewayIdle is how long an ingress gateway keeps an idle stream.
const gatewayIdle = 5 * time.Minute

// session finds a session that ended, although no event touched its own path.
func (j *judge) session(c Call) (Law, string) {
	begun := scenario.Filter(j.Receipts[c.ID], func(r Receipt) bool { return r.Stage == loadgen.Begun })
	if !c.Session || len(begun) != 1 || c.End.Sub(c.Start) > gatewayIdle {
		return "", ""
	}
	first, last := j.span(c.Start, c.End)
	intact := every(j.states(first, last), func(s scenario.State) bool {
		from, proxy := callerOf(s, c.Flow)
		p := s.Pod(begun[0].Server)
		return p.Name != "" && s.Up(append(model{s, c.Flow, from}.path(p), proxy)...) && !s.Evicted[p.Cluster] && !s.Evicted[from.cluster]
	})
	closed := slices.ContainsFunc(j.Steps[first+1:last+1], func(s Step) bool { return closes(s, c.Flow) })
	if !intact || closed || j.metTimeout(c, first, last) {
		return "", ""
	}
	j.tally.Sessions++
	if c.Err == "" {
		return "", ""
	}
	return Lasting, fmt.Sprintf("at %s, %s", begun[0].Server, c)
}

// EvictionLimit is how long a session with an evicted cluster may stay open (security.md).
const EvictionLimit = 35 * time.Second

// severed finds a session that has outlived the eviction of one of its two clusters.
func (j *judge) severed(c Call) (Law, string) {
	begun := scenario.Filter(j.Receipts[c.ID], func(r Receipt) bool { return r.Stage == loadgen.Begun })
	if !c.Session || len(begun) != 1 {
		return "", ""
	}
	for _, s := range j.Steps {
		from, _ := callerOf(s.After, c.Flow)
		to, evicted := s.After.Pod(begun[0].Server).Cluster, string(s.Event.Target)
		crosses := to != "" && to != from.cluster && (from.cluster == evicted || to == evicted)
		if s.Event.Do != scenario.Evict || !crosses || c.End.Before(s.Done.Add(EvictionLimit)) {
			continue
		}
		j.tally.Severed++
		if c.Err == "" {
			return Severed, c.String()
		}
	}
	return "", ""
}

// closes reports whether a step may close a flow's connections (reference/http.md#rule-changes-and-open-connections).
func closes(s Step, f scenario.Flow) bool {
	r := s.Event.Rule
	if r == nil {
		forces := s.Event.Do == scenario.Evict && slices.Contains(s.After.Formers, string(s.Event.Target))
		return forces || s.Event.Change == scenario.Lean
	}
	opaque := !f.Kind.HTTP() || f.PauseMs > 0
	switch r.Kind {
	case scenario.MeshSettings, scenario.SidecarScope, scenario.ServiceEntry, scenario.ServiceExport:
		return true
	case scenario.AuthorizationPolicy, scenario.RequestAuthentication, scenario.RateLimit:
		return opaque
	case scenario.PeerAuthentication:
		return opaque || f.From == scenario.Plaintext
	case scenario.DestinationRule:
		return opaque && s.Event.Do == scenario.Delete // with its subsets
	}
	return r.IsRoute() && (opaque || r.Route.Ingress && s.Event.Do == scenario.Delete)
}
