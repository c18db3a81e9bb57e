package run

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// awaitReports verifies that check names the faults of the steps from since on. It must name a killed proxy, a lost control
// plane and a cut link in any case, and any other fault if calls fail because of it.
func (r *runner) awaitReports(since int) {
	for _, step := range r.steps[since:] {
		e := step.Event
		cluster, _, part := e.Target.Split()
		if !e.Breaks() || r.state.Faults[e.Target] != e.Do || r.state.Evicted[cluster] {
			continue
		}
		certain := e.Do == scenario.Cut && r.state.Clusters > 1 || e.Do == scenario.Kill && part != scenario.App
		victims := scenario.Filter(r.state.Flows, func(f scenario.Flow) bool {
			broken := oracle.Expect(r.state, f).Broken // with a second fault on the path, calls may never meet this one
			return oracle.Outage(r.state, f) && slices.Equal(slices.Compact(broken), []scenario.Target{e.Target})
		})
		// Without its control plane, check reports only that.
		if !certain && len(victims) == 0 || part != scenario.ControlPlane && !r.state.Up(scenario.Of(cluster, scenario.ControlPlane)) {
			continue
		}
		problem := await(r.Deadline, func() string {
			var all []check
			for _, c := range r.state.Members() {
				if r.state.Faults[scenario.Of(c, scenario.ControlPlane)] != scenario.Hang {
					all = append(all, r.check(c)...)
				}
			}
			named := slices.ContainsFunc(all, func(c check) bool { return r.names(c, e.Target, victims) })
			if named || !certain && r.load.servedLately(victims[0]) {
				return ""
			}
			return fmt.Sprintf("%s is not among %v", e.Target, all)
		})
		if problem != "" {
			r.violate(oracle.Reported, scenario.Flow{}, problem)
		}
	}
}

// names reports whether a check points to a broken component. For an application, its service or the called host is enough.
func (r *runner) names(c check, t scenario.Target, victims []scenario.Flow) bool {
	cluster, pod, part := t.Split()
	where, id, _ := strings.Cut(c.ID, "/")
	mentions := func(name string) bool { return strings.Contains(c.Message, name) }
	switch part {
	case scenario.App:
		return (id == "services" || id == "calls") && (mentions(r.state.Pod(pod).Service) || mentions(victims[0].To))
	case scenario.Sidecar:
		return where == cluster && id == "proxies" && mentions(pod)
	case scenario.Gateway, scenario.Ingress:
		return where == cluster && (id == part || id == "proxies" && mentions(part))
	case scenario.ControlPlane:
		return where == cluster && c.Status == "fail"
	}
	return id == "peers" && (where == cluster || mentions(cluster))
}

// servedLately reports whether a flow has had a call served that began in the last two seconds.
func (l *load) servedLately(f scenario.Flow) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.calls, func(c oracle.Call) bool { return c.Flow == f && c.Err == "" && time.Since(c.Start) < 2*time.Second })
}

// compareCounts sends requests to a quiet mesh, and verifies that stat counts each once, at the cluster that served it.
// It also counts the TCP connection that a silent client may open first (reference/protocols.md#silent-clients).
func (r *runner) compareCounts() {
	flows := scenario.Filter(r.state.Flows, func(f scenario.Flow) bool {
		e := oracle.Expect(r.state, f)
		own := !slices.ContainsFunc(e.Allowed, func(pod string) bool { return r.state.Pod(pod).Service != f.To })
		request := f.Kind.HTTP() && f.Kind != loadgen.CallWebSocket && !f.Doomed()
		return request && e.Verdict == oracle.Served && own && f.From != scenario.Plaintext && f.By != scenario.Entry
	})
	if len(flows) == 0 {
		return
	}
	f := flows[0]
	// The counts of earlier calls may still arrive, so a mismatch is measured again.
	problem := await(r.Deadline, func() string {
		time.Sleep(3 * time.Second)
		before, connectionsBefore := r.requests(f)
		want, calls := maps.Clone(before), r.load.burst(f, 2*users)
		for _, c := range calls {
			want[r.state.Pod(c.Server).Cluster]++
		}
		return await(oracle.Grace, func() string {
			got, connections := r.requests(f)
			if !maps.Equal(got, want) {
				return fmt.Sprintf("the requests by cluster went from %v to %v, want %v", before, got, want)
			}
			if opened := connections - connectionsBefore; opened > len(calls) {
				return fmt.Sprintf("%d silent clients opened %d TCP connections", len(calls), opened)
			}
			return ""
		})
	})
	if problem != "" {
		r.violate(oracle.Counted, f, problem)
	}
}

// requests returns stat's counts. If the flow's client is silent on an undeclared port, it returns the TCP connections apart.
func (r *runner) requests(f scenario.Flow) (byCluster map[string]int, connections int) {
	byCluster = r.stat(f)
	if f.PauseMs == 0 || !slices.Contains(r.state.Service(f.To).Undeclared, f.Port) {
		return byCluster, 0
	}
	for _, e := range r.edges(cmp.Or(r.state.Pod(f.From).Cluster, scenario.East)) {
		if e.Protocol == "tcp" && e.Destination.Service == f.To {
			byCluster[e.Destination.Cluster] -= e.Requests
			connections += e.Requests
		}
	}
	maps.DeleteFunc(byCluster, func(_ string, count int) bool { return count == 0 })
	return byCluster, connections
}

// stat returns the requests to a flow's service by cluster, as its caller's cluster reports them.
func (r *runner) stat(f scenario.Flow) map[string]int {
	var report struct {
		Items []struct {
			Cluster  string
			Requests int
		}
	}
	cluster := cmp.Or(r.state.Pod(f.From).Cluster, scenario.East)
	if err := r.query(cluster, &report, "stat", "service", f.To, "-n", r.state.Service(f.To).Namespace, "--window", "30m"); err != nil {
		r.t.Log(err)
	}
	counts := map[string]int{}
	for _, row := range report.Items {
		if row.Requests > 0 {
			counts[row.Cluster] += row.Requests
		}
	}
	return counts
}
