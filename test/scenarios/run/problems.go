package run

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

const (
	// listedWithin is how long calls may fail before a problem names their destination, and clearedWithin how long it may stay.
	listedWithin, clearedWithin = 30 * time.Second, 2 * time.Minute
	// lately is the period in which a flow must have failures to count as still failing.
	lately = 5 * time.Second
)

type listed struct {
	Kind, Summary       string
	Services, Failovers []destination
}

type destination struct {
	Namespace, Name string
	Errors          int
}

// harmed returns the destinations whose calls fail. A lost cluster's entry also names the services that have failed over.
func (p listed) harmed() []destination {
	if p.Kind == "cluster" {
		return scenario.Filter(p.Failovers, func(d destination) bool { return d.Errors > 0 })
	}
	return p.Services
}

func (r *runner) problems(cluster string) ([]listed, error) {
	var report struct{ Problems []listed }
	err := r.query(cluster, &report, "check")
	return report.Problems, err
}

// lists reports whether a cluster has a control plane that keeps a list of problems.
func (r *runner) lists(cluster string) bool {
	return !r.Older && cluster != r.older && r.state.Up(scenario.Of(cluster, scenario.ControlPlane))
}

// awaitProblems verifies that the list in each client's cluster names the destination of every flow that keeps failing.
func (r *runner) awaitProblems() {
	for _, f := range r.state.Flows {
		from := r.state.Pod(f.From)
		cluster, proxy := cmp.Or(from.Cluster, scenario.East), from.Part(scenario.Sidecar)
		if f.From == scenario.Ingress {
			proxy = scenario.Of(cluster, scenario.Ingress)
		}
		// A plaintext client calls an address, and a client's dead proxy counts nothing. awaitReports covers the latter.
		if f.From == scenario.Plaintext || !r.lists(cluster) || !r.state.Up(proxy) {
			continue
		}
		to, expected := r.state.Service(f.To), oracle.Expect(r.state, f)
		for end := time.Now().Add(patience); expected.Verdict == oracle.Down && time.Now().Before(end); {
			if r.load.failing(f, 0) != "" || r.load.servedLately(f) {
				break
			}
			time.Sleep(time.Second) // its calls still hang
		}
		problem := await(listedWithin, func() string {
			example := r.load.failing(f, expected.Route.Reply)
			if example == "" {
				return ""
			}
			all, err := r.problems(cluster)
			for _, p := range all {
				if p.Kind == "gateway" && f.From == scenario.Ingress { // its routes without a destination count at no service
					return ""
				}
				for _, s := range p.harmed() {
					if s.Namespace == to.Namespace && s.Name == to.Name || s.Name == to.Host(f.By) {
						return ""
					}
				}
			}
			return fmt.Sprintf("no problem in %s names the destination of %s: %v %v", cluster, example, all, err)
		})
		if problem != "" {
			r.violate(oracle.Listed, f, problem)
		}
	}
}

// failing describes a failed call if over 5 % of a flow's latest calls have failed. reply is the status of its route's direct response.
// A 3xx or 4xx is no failure, unless it is a denial.
func (l *load) failing(f scenario.Flow, reply int) (example string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, failed := 0, 0
	for _, c := range l.calls {
		if c.Flow != f || time.Since(c.End) > lately {
			continue
		}
		all++
		denied := c.Status != reply && slices.Contains([]int{401, 403, 429}, c.Status)
		harmless := c.Status/100 == 3 || c.Status/100 == 4 && !denied || reply != 0 && reply < 500
		if (c.Err != "" || f.Doomed()) && !harmless && !strings.Contains(c.Err, "lookup ") {
			failed, example = failed+1, c.String()
		}
	}
	if failed < 2 || 20*failed <= all {
		return ""
	}
	return example
}

// awaitAllClear verifies that no list names a service two minutes after the load has stopped.
func (r *runner) awaitAllClear() {
	problem := await(clearedWithin, func() string {
		for _, cluster := range scenario.Filter(r.state.Members(), r.lists) {
			all, err := r.problems(cluster)
			all = scenario.Filter(all, func(p listed) bool { return len(p.Services) > 0 })
			if err != nil || len(all) > 0 {
				return fmt.Sprintf("the list in %s has %v %v", cluster, all, err)
			}
		}
		return ""
	})
	if problem != "" {
		r.violate(oracle.Cleared, scenario.Flow{}, problem)
	}
}
