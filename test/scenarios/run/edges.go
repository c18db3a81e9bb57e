package run

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// openDelay is how long the manual allows for a connection to be shown as open.
const openDelay = 30 * time.Second

// edge is a row of isthmus edges.
type edge struct {
	Source, Destination               struct{ Cluster, Service, Workload string }
	Protocol                          string
	Requests, Errors, OpenConnections int
	MTLS                              *bool
}

// visit is a call that a server has seen.
type visit struct {
	flow   scenario.Flow
	id     int
	server string // its cluster
	held   bool
}

// compareEdges makes one call of each flow in a quiet mesh, and holds it open and idle if it can. It verifies that the clusters
// at both ends show each as an edge, and that they show no client that does not exist.
func (r *runner) compareEdges() {
	var visits []visit
	for _, f := range r.state.Flows {
		if oracle.Expect(r.state, f).Verdict == oracle.Served && !f.Doomed() {
			if v := r.visit(f); v.server != "" {
				visits = append(visits, v)
			}
		}
	}
	r.t.Logf("edges: %d calls, %d of them held", len(visits), len(scenario.Filter(visits, func(v visit) bool { return v.held })))
	edges := map[string][]edge{}
	await(openDelay+r.Deadline, func() string {
		for _, c := range r.state.Members() {
			edges[c] = r.edges(c)
		}
		visits = slices.DeleteFunc(visits, func(v visit) bool { return r.shown(v, edges) })
		if len(visits) > 0 {
			return "missing"
		}
		return ""
	})
	r.load.stop()
	history := r.load.history(r.steps)
	for _, v := range visits { // a rule's timeout may have ended a session
		if slices.ContainsFunc(history.Calls, func(c oracle.Call) bool { return c.ID == v.id && c.Err == "" }) {
			r.violate(oracle.Visible, v.flow, fmt.Sprintf("a call to %s (held: %t) is not among %+v", v.server, v.held, edges))
		}
	}
	for cluster, all := range edges {
		for _, e := range all {
			if r.invented(e, history) {
				r.violate(oracle.Visible, scenario.Flow{}, fmt.Sprintf("%s shows %+v, but no server saw that client", cluster, e))
			}
		}
	}
}

// visit needs a load that makes no other calls.
func (r *runner) visit(f scenario.Flow) visit {
	if f.Kind == loadgen.CallGet || f.Kind == loadgen.CallPost || f.Kind == loadgen.CallSend {
		c := r.load.burst(f, 1)[0]
		return visit{flow: f, id: c.ID, server: r.state.Pod(c.Server).Cluster}
	}
	r.load.mu.Lock()
	v := visit{flow: f, id: r.load.lastID + 1, held: true}
	r.load.mu.Unlock()
	r.load.hold(f.Name)
	await(patience, func() string {
		receipts := r.load.seen(v.id)
		if len(receipts) == 0 {
			return "not arrived"
		}
		v.server = r.state.Pod(receipts[0].Server).Cluster
		return ""
	})
	return v
}

// seen returns what servers have seen of a call.
func (l *load) seen(id int) []oracle.Receipt {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.receipts[id]
}

func (r *runner) edges(cluster string) []edge {
	var report struct{ Items []edge }
	if err := r.query(cluster, &report, "edges", "-A", "--window", "30m"); err != nil {
		r.t.Log(err)
	}
	return report.Items
}

// shown reports whether the clusters at both ends have a visit's edge. A server need not know the client's name.
func (r *runner) shown(v visit, edges map[string][]edge) bool {
	has := func(cluster string, from func(edge) bool) bool {
		all, asked := edges[cluster]
		return !asked || slices.ContainsFunc(all, func(e edge) bool { return from(e) && (!v.held || e.OpenConnections > 0) })
	}
	home := cmp.Or(r.state.Pod(v.flow.From).Cluster, scenario.East)
	if v.flow.From == scenario.Plaintext {
		home = ""
	}
	return has(home, func(e edge) bool { return r.isClient(e, v.flow) && cmp.Or(e.Destination.Cluster, v.server) == v.server }) &&
		has(v.server, func(e edge) bool { return cmp.Or(e.Source.Cluster, home) == home && e.Destination.Cluster == v.server })
}

// isClient reports whether an edge names the client of a flow.
func (r *runner) isClient(e edge, f scenario.Flow) bool {
	if f.From == scenario.Ingress {
		return strings.Contains(e.Source.Workload, "ingress")
	}
	p := r.steps[0].After.Pod(f.From)
	return e.Source.Cluster == p.Cluster && (e.Source.Workload == p.Name || e.Source.Workload == p.Service+"-"+p.Version)
}

// invented reports whether an edge has a client that made no call, is connected although no server saw it, or uses plaintext in
// a mesh that has always been STRICT.
func (r *runner) invented(e edge, h oracle.History) bool {
	if e.Source.Workload != "" {
		return !slices.ContainsFunc(h.Calls, func(c oracle.Call) bool {
			return r.isClient(e, c.Flow) && (e.OpenConnections == 0 || len(h.Receipts[c.ID]) > 0)
		})
	}
	permissive := slices.ContainsFunc(h.Steps, func(s oracle.Step) bool {
		return slices.ContainsFunc(s.After.Rules, func(rule scenario.Rule) bool { return rule.Kind == scenario.PeerAuthentication })
	})
	return !permissive && e.MTLS != nil && !*e.MTLS
}
