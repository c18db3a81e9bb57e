package stat

import (
	"cmp"
	"maps"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// target is a called service in one cluster.
type target struct {
	Service
	cluster mesh.ClusterName
}

// calls are those of one app to one target.
type calls struct {
	number, errors, denied uint64
	// served are the errors that servers counted for other clusters' clients, and reported those that these clients counted.
	served, reported uint64
	took             [len(traffic.Bounds) + 1]uint64
	outcomes         map[outcome]uint64
	harmed           map[mesh.ClusterName]uint64 // the errors and denials, by the clients' cluster
	inUse            bool                        // see telemetry.Row.InUse
}

func (x *Diagnosis) callsOf(s *traffic.Series) *calls {
	from, to := Service{Namespace: s.Source.Namespace, Name: s.Source.App}, target{ServiceOf(s.Service), s.Destination.Cluster}
	if x.outbound[from] == nil {
		x.outbound[from] = map[target]*calls{}
	}
	if x.outbound[from][to] == nil {
		x.outbound[from][to] = &calls{harmed: map[mesh.ClusterName]uint64{}}
	}
	return x.outbound[from][to]
}

// addOutbound counts a row at its client: by the client's proxy if that is in this cluster, and otherwise by the server's.
func (x *Diagnosis) addOutbound(r *telemetry.Row, by witness, self mesh.ClusterName) {
	if r.Source.App == "" || r.Service == "" || r.Denied == 0 && (r.Source.Cluster == self) != (by == client) {
		return
	}
	c, n := x.callsOf(&r.Series), r.Ended()
	c.add(&calls{number: n, denied: r.Denied, took: r.Buckets, inUse: r.InUse()})
	c.harmed[r.Source.Cluster] += r.Denied
	if n > 0 && r.Failed() {
		c.errors += n
		c.harmed[r.Source.Cluster] += n
		c.note(outcomeOf(&r.Series, by), n)
		if by != client {
			c.served += n
		}
	}
}

func (x *Diagnosis) addReported(r *observe.Row) {
	if r.Source.App == "" || r.Service == "" {
		return
	}
	c := x.callsOf(&r.Series)
	c.note(outcomeOf(&r.Series, witnessOf(r.Reporter, true)), r.Requests)
	if r.Reporter == traffic.Source {
		c.reported += r.Requests
		c.harmed[r.Source.Cluster] += r.Requests
	}
}

func (c *calls) note(o outcome, n uint64) {
	if c.outcomes == nil {
		c.outcomes = map[outcome]uint64{}
	}
	c.outcomes[o] += n
}

// add adds o, with the failures that only other clusters' clients saw.
func (c *calls) add(o *calls) {
	unserved := o.reported - min(o.reported, o.served)
	c.number += o.number + unserved
	c.errors += o.errors + unserved
	c.denied += o.denied
	c.inUse = c.inUse || o.inUse
	for i, n := range o.took {
		c.took[i] += n
	}
	for from, n := range o.harmed {
		c.harmed[from] += n
	}
	for how, n := range o.outcomes {
		c.note(how, n)
	}
}

// failing reports whether enough calls fail or are denied to degrade a dependency.
func (c *calls) failing() bool {
	return health.Calls{Number: c.number, Errors: c.errors + c.denied}.State() != health.Well
}

// CanExplain reports whether some failed calls to a dependency are enough to explain a service's failures.
func CanExplain(dependency, service uint64) bool { return dependency > 0 && 4*dependency >= service }

// explain reports whether the calls fail, and do so in a cluster in which their client fails too. failed has the client's
// failures by cluster, if it has any.
func (c *calls) explain(failed map[mesh.ClusterName]uint64) bool {
	found := len(failed) == 0
	for in, n := range failed {
		found = found || CanExplain(c.harmed[in], n)
	}
	return found && c.failing()
}

// dependencies returns what a service's workloads call. They are the apps that served it, and the app of its own name.
func (x *Diagnosis) dependencies(name Service) map[target]*calls {
	apps, out := map[Service]bool{name: true}, map[target]*calls{}
	if at := x.services[name]; at != nil {
		maps.Copy(apps, at.apps)
	}
	for app := range apps {
		for to, c := range x.outbound[app] {
			if out[to] == nil {
				out[to] = &calls{harmed: map[mesh.ClusterName]uint64{}}
			}
			out[to].add(c)
		}
	}
	maps.DeleteFunc(out, func(_ target, c *calls) bool { return !c.inUse && c.number+c.denied == 0 })
	return out
}

// follow appends a service's dependencies, and after each that explains its failures the failing ones of that. It reports whether any does.
// visited has the same result for services that are done, and true for those in progress, so that a cycle has no deepest service.
func (x *Diagnosis) follow(out *adminpb.Diagnosis, name Service, hops uint32, visited map[Service]bool) (failing bool) {
	all, failed := x.dependencies(name), map[mesh.ClusterName]uint64{}
	for f, n := range x.services[name].witnessed() {
		failed[f.to] += n
	}
	for _, to := range slices.SortedFunc(maps.Keys(all), func(a, b target) int {
		return cmp.Or(cmp.Compare(all[b].errors+all[b].denied, all[a].errors+all[a].denied),
			compareNames(a.Service, b.Service), cmp.Compare(a.cluster, b.cluster))
	}) {
		c := all[to]
		explains := c.explain(failed)
		failing = failing || explains
		if hops > 1 && !c.failing() || len(out.Dependencies) == maxRows {
			continue
		}
		d := c.message(name, to, hops)
		out.Dependencies = append(out.Dependencies, d)
		if !explains {
			continue
		}
		if _, known := visited[to.Service]; !known {
			visited[to.Service] = true
			visited[to.Service] = x.follow(out, to.Service, hops+1, visited)
		}
		d.Deepest = !visited[to.Service]
	}
	return failing
}

func (c *calls) message(from Service, to target, hops uint32) *adminpb.Dependency {
	d := &adminpb.Dependency{
		Hops: hops, ClientNamespace: from.Namespace, Client: from.Name, Namespace: to.Namespace, Name: to.Name, Cluster: string(to.cluster),
		Number: c.number, Errors: c.errors, Denied: c.denied,
	}
	if ms, ok := (&traffic.Counts{Buckets: c.took}).Quantile(0.99); ok {
		d.P99Ms = &ms
	}
	if c.errors > 0 {
		d.Cause = slices.MinFunc(slices.Collect(maps.Keys(c.outcomes)), func(a, b outcome) int {
			return cmp.Or(cmp.Compare(a.by, b.by), cmp.Compare(c.outcomes[b], c.outcomes[a]), a.compare(b))
		}).cause()
	}
	return d
}
