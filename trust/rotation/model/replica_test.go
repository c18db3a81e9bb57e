package model

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/trust/rotation"
)

// replicaSearch visits every state of the replica model, the nearest first.
type replicaSearch struct {
	states  []replicaState
	arrival []arrival
	// before lists for each state those that lead to it by a certain step.
	before [][]int32
}

// arrival is how a state was reached first.
type arrival struct {
	from    int32
	replica int32
	what    string
}

// run searches until an invariant is violated or there is nothing new; nil: all hold.
func (w *replicaWorld) run() (*replicaSearch, *fault) {
	w.library = newLibrary()
	idle := w.addOrder(rotation.Order{Roots: []rotation.Root{{ID: idOf(0), State: rotation.Signs}}})
	first := replicaState{order: idle, pod: pod{at: nowhere}, status: status{via: nowhere}}
	first.replicas[0] = replica{serving: true, trust: w.version(idle), leased: true, link: up}
	q := &replicaSearch{states: []replicaState{first}, arrival: []arrival{{}}, before: [][]int32{nil}}
	numbers, t := map[replicaState]int32{first: 0}, &replicaSteps{replicaWorld: w}
	for i := int32(0); int(i) < len(q.states); i++ {
		t.from, t.all = q.states[i], t.all[:0]
		t.find()
		for _, step := range t.all {
			n, seen := numbers[step.next]
			if !seen {
				n = int32(len(q.states))
				numbers[step.next] = n
				q.states, q.arrival, q.before = append(q.states, step.next), append(q.arrival, arrival{i, int32(step.replica), step.what}), append(q.before, nil)
				if rule := w.violated(&step.next); rule != "" {
					return q, q.fault(rule, n)
				}
			}
			if step.certain {
				q.before[n] = append(q.before[n], i)
			}
		}
	}
	return q, q.progress(w)
}

// progress finds a state from which certain steps do not lead to the end of the rotation.
func (q *replicaSearch) progress(w *replicaWorld) *fault {
	ends, next := make([]bool, len(q.states)), []int32(nil)
	for i, s := range q.states {
		if w.orders[s.order].Phase() == rotation.Idle {
			ends[i], next = true, append(next, int32(i))
		}
	}
	for ; len(next) > 0; next = next[1:] {
		for _, i := range q.before[next[0]] {
			if !ends[i] {
				ends[i], next = true, append(next, i)
			}
		}
	}
	if i := slices.Index(ends, false); i >= 0 {
		return q.fault("L2: the rotation does not end", int32(i))
	}
	return nil
}

func (q *replicaSearch) fault(rule string, at int32) *fault {
	f := &fault{rule: rule}
	for ; at > 0; at = q.arrival[at].from {
		who := "the leader"
		if r := q.arrival[at].replica; r > 0 {
			who = fmt.Sprint("follower ", r)
		}
		f.trace = append(f.trace, who+" "+q.arrival[at].what)
	}
	slices.Reverse(f.trace)
	return f
}

func TestGatesHoldWithReplicas(t *testing.T) {
	w := &replicaWorld{replicas: number(t, "ISTHMUS_MODEL_REPLICAS", 2, maxReplicas)}
	q, f := w.run()
	t.Logf("%d states", len(q.states))
	if f != nil {
		t.Fatal(f)
	}
	// The invariants are trivial unless a root leaves while a stale replica serves and the proxy has a certificate.
	for stays := range root(2) {
		if !slices.ContainsFunc(q.states, func(s replicaState) bool {
			f := s.replicas[1]
			return w.orders[s.order].roots == 1<<stays && s.pod.certified && f.serving && f.trust.issuer != stays
		}) {
			t.Errorf("root %s is never the only one while a follower still issues under the other", stays)
		}
	}
}

// With -v, each case prints the shortest path to the violation.
func TestEachReplicaRuleIsNeeded(t *testing.T) {
	for _, tt := range []struct {
		reason    string
		invariant string
		replicaFaults
	}{
		{"a follower that lags is not waited for", "R1", replicaFaults{ignoresLag: true}},
		{"an acknowledgement overtakes a certificate", "R1", replicaFaults{ackOvertakes: true}},
		{"a follower issues on the old basis after its acknowledgement", "R1", replicaFaults{ackBeforeUse: true}},
		{"a goodbye overtakes a certificate", "R1", replicaFaults{goodbyeOvertakes: true}},
		{"a broken link starts no silence period", "R1", replicaFaults{noSilence: true}},
		{"a replaced link starts no silence period", "R1", replicaFaults{replacesLink: true}},
		{"a new leader starts no silence period", "R1", replicaFaults{noFirstSilence: true}},
		{"no workload is in doubt after a silence period", "R1", replicaFaults{noDoubt: true}},
		{"pods created during a silence period are not in doubt", "R1", replicaFaults{earlyDoubt: true}},
		{"the proxies of a silent replica count as connected", "R1", replicaFaults{keepsStatus: true}},
		{"a replica without a lease issues first certificates", "R1", replicaFaults{noLease: true}},
		{"a new link renews the lease before the trust arrives", "R1", replicaFaults{leaseBeforeTrust: true}},
		{"a proxy moves to a replica of an earlier epoch", "R", replicaFaults{goesBack: true}},
		{"a follower without a leader keeps its proxies", "L2", replicaFaults{noCutOff: true}},
		{"a proxy stays with a lost replica until its recorded certificate expires", "R1", replicaFaults{outlasts: true}},
	} {
		t.Run(tt.reason, func(t *testing.T) {
			q, f := (&replicaWorld{replicas: 2, replicaFaults: tt.replicaFaults}).run()
			switch {
			case f == nil:
				t.Errorf("no violation in %d states, want one of %s", len(q.states), tt.invariant)
			case !strings.HasPrefix(f.rule, tt.invariant):
				t.Errorf("%v\nwant a violation of %s", f, tt.invariant)
			default:
				t.Logf("found in %d steps: %v", len(f.trace), f)
			}
		})
	}
}
