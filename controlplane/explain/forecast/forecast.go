// Package forecast says where the calls of now would go if something were otherwise: a cluster gone, a link cut, a weight changed.
//
// It is pure. Where a call goes package explain says, before and after the change, by the configuration that proxies have or would have;
// how much is called proxies have counted. What the change does not touch stays as it was counted.
package forecast

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// mostCalls are looked at, of the busiest: each takes some milliseconds.
	mostCalls = 1000
	// mostAlike are the instances that speak for a workload, at most: those in other zones, or with other labels.
	mostAlike = 8
	// same is how little shares differ that are the same.
	same = 1e-6
)

// Forecast is about the calls of this cluster's workloads. Rates are requests and connections per second.
type Forecast struct {
	Edges    []Edge
	Clusters []Cluster
	// Unserved are hosts that nobody would answer, and somebody does now.
	Unserved []mesh.Host
	// Refused are calls that would be refused, and are not now.
	Refused []Refused
	// Rest is how many calls were not looked at, of the least busy.
	Rest int
}

// Edge is what a workload calls of a host in one cluster.
type Edge struct {
	Namespace, Workload string
	Host                mesh.Host
	Cluster             mesh.ClusterName // empty: nobody answers
	Before, After       float64
	// OpenBefore and OpenAfter are open connections and streams, now and once their clients have reconnected.
	OpenBefore, OpenAfter float64
}

// Cluster is what all of them call there.
type Cluster struct {
	Name          mesh.ClusterName
	Before, After float64
}

// Factor is what the cluster would answer, of what it answers now of all callers; those of other clusters stay as they are. It is nil
// where it answers nothing now, as far as is known, or would be called from here no more.
func (c Cluster) Factor(answers float64) *float64 {
	if answers <= 0 || c.After == 0 && c.Before > 0 {
		return nil
	}
	return new(max(0, answers-c.Before+c.After) / answers)
}

// Refused is a call that servers would not let in.
type Refused struct {
	Namespace, Workload string
	Host                mesh.Host
	Reason              string
}

// call is what a workload calls.
type call struct {
	namespace, workload string
	host                mesh.Host
	protocol            mesh.Protocol
}

func (c call) compare(o call) int {
	return cmp.Or(cmp.Compare(c.host, o.host), cmp.Compare(c.namespace, o.namespace), cmp.Compare(c.workload, o.workload), cmp.Compare(c.protocol, o.protocol))
}

// load is how much of it each cluster gets.
type load map[mesh.ClusterName]float64

func (l load) sum() (all float64) {
	for _, part := range l {
		all += part
	}
	return all
}

// Of works out what becomes of the calls in a window when before becomes after.
func Of(before, after explain.Mesh, w telemetry.Window) Forecast {
	self := before.Snapshot.Trust.Self
	loads, open := loadsOf(w, self)
	calls := slices.SortedFunc(maps.Keys(loads), func(a, b call) int {
		return cmp.Or(cmp.Compare(loads[b].sum()+open[b].sum(), loads[a].sum()+open[a].sum()), a.compare(b))
	})
	var out Forecast
	if out.Rest = max(0, len(calls)-mostCalls); out.Rest > 0 {
		calls = calls[:mostCalls]
	}
	sums, unserved := map[mesh.ClusterName]*Cluster{}, map[mesh.Host]bool{}
	for _, m := range before.Snapshot.Trust.Members {
		sums[m.Name] = &Cluster{Name: m.Name}
	}
	for _, c := range calls {
		move, refused := c.next(before, after)
		now, next, nextOpen := loads[c], move(loads[c]), move(open[c])
		if refused != "" {
			out.Refused = append(out.Refused, Refused{c.namespace, c.workload, c.host, refused})
		}
		if (loses(now, next) || loses(open[c], nextOpen)) && refused == "" && len(c.pods(after)) == 0 {
			unserved[c.host] = true
		}
		for _, name := range clusters(now, next) {
			out.Edges = append(out.Edges, Edge{c.namespace, c.workload, c.host, name, now[name], next[name], open[c][name], nextOpen[name]})
			if sum := sums[name]; sum != nil {
				sum.Before += now[name]
				sum.After += next[name]
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		out.Clusters = append(out.Clusters, *sums[name])
	}
	out.Unserved = slices.Sorted(maps.Keys(unserved))
	return out
}

// loses reports whether all of a load would be left without a server.
func loses(now, next load) bool { return next[""] > now[""] && next[""] >= (1-same)*next.sum() }

// loadsOf returns the rates and the open connections of this cluster's workloads. Both have the same keys.
func loadsOf(w telemetry.Window, self mesh.ClusterName) (rates, open map[call]load) {
	rates, open = map[call]load{}, map[call]load{}
	for _, c := range Busiest(w, self) {
		rate, held := load{}, load{}
		for _, r := range c.rows {
			rate[r.Destination.Cluster] += float64(r.Ended()) / max(1, w.Span.Seconds())
			held[r.Destination.Cluster] += float64(r.Open)
		}
		for _, r := range c.rows { // a connection that is too young to be reported as open, or has an earlier release's proxy
			if to := r.Destination.Cluster; rate[to]+held[to] == 0 && r.PeakOpen == 0 {
				held[to] = float64(max(r.Opened, 1))
			}
		}
		rates[c.call], open[c.call] = rate, held
	}
	return rates, open
}

// next returns where a load would go. What cannot be worked out, as calls to the outside, stays where it is.
func (c call) next(before, after explain.Mesh) (move func(load) load, refused string) {
	if pods := c.pods(before); len(pods) > 0 {
		left := c.pods(after)
		return func(now load) load { return withoutFailover(now, pods, left) }, ""
	}
	then, refusedBefore, err := c.shares(before)
	if err != nil {
		return maps.Clone[load], ""
	}
	soon, refused, err := c.shares(after)
	if err != nil { // the host is gone, or the workload
		return func(now load) load { return load{"": now.sum()} }, ""
	}
	if refusedBefore != "" {
		refused = ""
	}
	return func(now load) load { return now.shift(then, soon) }, refused
}

// shift returns the load after its shares have changed.
func (l load) shift(then, soon load) load {
	next, moved := load{}, l.sum()
	if alike(then, soon) {
		next, moved = maps.Clone(l), 0
		for name := range then {
			if _, there := soon[name]; !there { // it had no share, and got what was sent again
				moved += next[name]
				delete(next, name)
			}
		}
	}
	for name, part := range soon {
		next[name] += part * moved
	}
	return next
}

// shares are the parts that clusters get of such calls, over all instances of the workload. One that could get some has a part, of 0 perhaps.
func (c call) shares(m explain.Mesh) (out load, refused string, err error) {
	questions := c.questions(m)
	if len(questions) == 0 {
		return nil, "", fmt.Errorf("there is no workload %s/%s", c.namespace, c.workload)
	}
	out = load{}
	for _, q := range questions {
		answer, err := explain.Explain(m, q)
		if err != nil {
			return nil, "", err
		}
		part := 1 / float64(len(questions))
		if answer.Verdict != explain.Forwarded {
			out[""] += part
			if answer.Verdict == explain.Refused {
				refused = answer.Steps[len(answer.Steps)-1].Reason
			}
			continue
		}
		for _, s := range answer.Shares {
			out[s.Cluster] += part * s.Predicted
		}
	}
	return out, refused, nil
}

// questions ask for the workload: one instance of each kind that may be treated in another way.
func (c call) questions(m explain.Mesh) (out []explain.Call) {
	kinds := map[string]mesh.WorkloadName{}
	for name, w := range m.Snapshot.Workloads.All() {
		if name.Namespace != c.namespace || traffic.Of("", w).Workload != c.workload {
			continue
		}
		kind := fmt.Sprint(w.Zone, w.ServiceAccount, w.Labels) // fmt sorts the keys of a map
		if first, known := kinds[kind]; !known || name.Name < first.Name {
			kinds[kind] = name
		}
	}
	port := c.port(m)
	for _, from := range slices.SortedFunc(maps.Values(kinds), func(a, b mesh.WorkloadName) int { return cmp.Compare(a.Name, b.Name) }) {
		if len(out) < mostAlike {
			out = append(out, explain.Call{From: from.String(), Host: string(c.host), Port: port})
		}
	}
	return out
}

// port is the host's first of the protocol: which one was called is not counted.
func (c call) port(m explain.Mesh) uint32 {
	name, _, ok := mesh.ParseHost(c.host)
	if !ok {
		return 0
	}
	var ports []mesh.Port
	if s := m.Snapshot.Services.At(name); s != nil {
		ports = s.Ports
	} else if i := m.Snapshot.Imports.At(name); i != nil {
		ports = i.Ports
	}
	for _, p := range ports {
		if p.Protocol == c.protocol || p.Detect || !p.Protocol.IsHTTP() && !c.protocol.IsHTTP() {
			return p.Number
		}
	}
	return 0
}

func alike(a, b load) bool {
	return !slices.ContainsFunc(clusters(a, b), func(name mesh.ClusterName) bool { return max(a[name]-b[name], b[name]-a[name]) > same })
}

func clusters(a, b load) []mesh.ClusterName { return slices.Sorted(union(a, b)) }

// union are the keys of both.
func union[K comparable, A, B any](a map[K]A, b map[K]B) iter.Seq[K] {
	all := map[K]bool{}
	for k := range a {
		all[k] = true
	}
	for k := range b {
		all[k] = true
	}
	return maps.Keys(all)
}
