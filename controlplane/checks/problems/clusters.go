package problems

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

const (
	// lookBack is the step in which the members' history is read.
	lookBack = 5 * time.Second
	// restart is how long a member's pods may take to serve again after it is back.
	restart = 30 * time.Second
)

// lostAt returns the members that were unreachable at a time, or now if that is earlier.
func (in *Input) lostAt(t time.Time) map[mesh.ClusterName]*adminpb.Cluster {
	t = t.Truncate(lookBack).Add(lookBack)
	if t.After(in.Now) {
		t = in.Now
	}
	if in.lost == nil {
		in.lost = map[time.Time]map[mesh.ClusterName]*adminpb.Cluster{}
	}
	if in.lost[t] == nil {
		in.lost[t] = map[mesh.ClusterName]*adminpb.Cluster{}
		for _, c := range in.LostAt(t) {
			in.lost[t][mesh.ClusterName(c.GetName())] = c
		}
	}
	return in.lost[t]
}

// down reports whether a member's gateway did not serve at some time between two others.
func (in *Input) down(name mesh.ClusterName, from, to time.Time) bool {
	for t := from; !t.After(to); t = t.Add(lookBack) {
		if c := in.lostAt(t)[name]; c != nil && !c.GetGatewayUp() {
			return true
		}
	}
	return false
}

// lostCause returns the member whose loss explains a symptom, or "". The calls must have been sent there, or since its loss
// have found no endpoint of a service that it exports. And they must have stopped failing soon after it was back.
func (in *Input) lostCause(s *symptom) mesh.ClusterName {
	var candidates []mesh.ClusterName
	imported := in.Snapshot.Imports.At(mesh.ServiceName(cmp.Or(s.backend, s.service)))
	switch class := classOf(s.reason); {
	case class != unreachable && class != slow && s.reason != stat.ReasonUnreported:
	case s.to != "":
		candidates = append(candidates, s.to)
	case imported != nil:
		for i := range imported.Exporters {
			candidates = append(candidates, imported.Exporters[i].Cluster)
		}
	}
	// An undated symptom may have occurred at any time of the last minute.
	around := func(name mesh.ClusterName, t time.Time, before time.Duration) bool {
		return in.down(name, cmp.Or(t, in.Now.Add(-time.Minute)).Add(-before), cmp.Or(t, in.Now).Add(precision))
	}
	sentThere := s.to != "" && s.reason != stat.ReasonUnreported
	for _, name := range candidates {
		if isPeer(in.Snapshot.Trust, name) && around(name, s.last, restart) && (sentThere || around(name, s.first, lookBack)) {
			return name
		}
	}
	return ""
}

func isPeer(trust *mesh.Trust, name mesh.ClusterName) (member bool) {
	if trust != nil && name != trust.Self {
		_, member = trust.Member(name)
	}
	return member
}

// cluster returns the entry of a member that is unreachable, or was so when calls failed.
func (b *builder) cluster(name mesh.ClusterName) *adminpb.Problem {
	key, c := cause{cluster: name}, b.lostAt(b.Now)[name]
	if p := b.entries[key]; p != nil {
		return p
	}
	p := b.add(key, &adminpb.Problem{Id: "cluster/" + string(name), Severity: adminjson.Warning, Next: "isthmus cluster list"})
	state := " is unreachable"
	p.Cause = "the cluster, its east-west gateway or the network to it is down"
	switch {
	case c == nil:
		state, p.Cause = " is back, but calls failed in the last minute", "it was unreachable"
	case c.GetGatewayUp():
		state, p.Cause = ": "+health.NoControlPlane, "its gateway still serves, so its last known endpoints stay in use"
	case health.Condition(c.GetState(), false) == "dead":
		state = " is dead"
	}
	p.Summary = "cluster " + string(name) + state
	if i := slices.IndexFunc(b.Checks, func(c health.Check) bool { return c.Isolates && slices.Contains(c.Members, name) }); i >= 0 {
		p.Cause, p.Hint = b.Checks[i].Message, b.Checks[i].Hint
	}
	end := b.Now
	for b.lostAt(end)[name] == nil && b.Now.Sub(end) < 2*time.Minute {
		end = end.Add(-lookBack)
	}
	p.SinceUnixMs = b.list.since(key, end, func() time.Time {
		start := end
		for b.lostAt(start.Add(-lookBack))[name] != nil && end.Sub(start) < time.Hour {
			start = start.Add(-lookBack)
		}
		// Gossip can see a member long after this cluster has lost it, so its time counts only if the history is shorter.
		if seen := b.Now.Add(-time.Duration(c.GetLastSeenSeconds() * float64(time.Second))); seen.Before(start) {
			return seen
		}
		return start
	})
	for service, imported := range b.Snapshot.Imports.All() {
		if c != nil && !c.GetGatewayUp() && imported.Exporter(name) != nil {
			b.failover(name, stat.Service(service))
		}
	}
	return p
}

// failover returns the line of a service in a member's entry, which must exist.
func (b *builder) failover(lost mesh.ClusterName, service stat.Service) *adminpb.Failover {
	p := b.entries[cause{cluster: lost}]
	for _, f := range p.GetFailovers() {
		if (stat.Service{Namespace: f.GetNamespace(), Name: f.GetName()}) == service {
			return f
		}
	}
	t := cmp.Or(b.Evidence.tallies[service], &tally{})
	f := &adminpb.Failover{Namespace: service.Namespace, Name: service.Name, Requests: t.Number, NoEndpoints: b.unready[service] != nil}
	for _, by := range slices.Sorted(maps.Keys(t.to)) {
		if by != "" && by != lost && t.to[by] > 0 && !b.down(by, b.Now, b.Now) {
			f.Clusters = append(f.Clusters, string(by))
		}
	}
	p.Failovers, p.Requests = append(p.Failovers, f), p.GetRequests()+t.Number
	return f
}

// listFailovers sorts an entry's failovers by harm, and makes them its services.
func listFailovers(p *adminpb.Problem) {
	slices.SortStableFunc(p.GetFailovers(), func(a, b *adminpb.Failover) int {
		return cmp.Or(cmp.Compare(b.GetErrors(), a.GetErrors()), cmp.Compare(min(b.GetRequests(), 1), min(a.GetRequests(), 1)),
			cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
	for _, f := range p.GetFailovers() {
		p.Services = append(p.Services, nameOf(stat.Service{Namespace: f.GetNamespace(), Name: f.GetName()}))
	}
}
