// Package problems keeps the control plane's one list of what is wrong: failing calls, unreachable members, gateways that do
// not serve, and the checks that did not pass. Symptoms with one cause are one entry.
package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

const (
	// aftermath is how long a cluster's failures can stay in the counts after it is back.
	aftermath = 75 * time.Second
	// watched is the longest time between two lists for which a new entry is known to be new.
	watched = time.Minute
)

// Traffic is the store of metrics.
type Traffic interface {
	Window(now time.Time, d time.Duration) telemetry.Window
}

// Input is what a list is made of.
type Input struct {
	Now      time.Time
	Snapshot *world.Snapshot
	Checks   []health.Check
	// Lost are the members that the check "peers" names, and Unready the services that the check "services" does.
	Lost    []*adminpb.Cluster
	Unready []*adminpb.Service
	Proxies []*adminpb.Proxy
	Traffic Traffic // may be nil
	Failing []Destination
}

// List remembers what successive lists need of each other. The zero value is ready.
type List struct {
	mu      sync.Mutex // guards the rest
	made    time.Time
	since   map[string]int64     // of the last list's entries
	lost    map[string]time.Time // when each member was last found unreachable, unless its gateway served
	outages map[stat.Service]outage
}

// Of returns the current list, in no particular order.
func (l *List) Of(in Input) *adminpb.ProblemList {
	out := &adminpb.ProblemList{}
	if in.Traffic != nil {
		out.Items = gatewayProblems(l.Gateways(in.Snapshot, in.Proxies, in.Traffic, in.Now))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	clusters := l.clusters(&in)
	out.Items = append(out.Items, group(&in, clusters)...)
	for name, p := range clusters {
		if len(p.GetServices()) > 0 || slices.ContainsFunc(in.Lost, named(name)) {
			out.Items = append(out.Items, p)
		}
	}
	for _, c := range in.Checks {
		p := adminjson.ProblemOfCheck(c)
		if p == nil {
			continue
		}
		out.Stale = out.GetStale() || p.GetId() == "check/counts" || !in.Snapshot.Ready
		if p.GetId() == "check/secrets" {
			markExpired(p, &in)
		}
		if refine(p, out.GetItems(), in.Proxies) && !onlyOfLost(c, in.Snapshot.Trust, clusters) {
			out.Items = append(out.Items, p)
		}
	}
	l.date(out.GetItems(), &in)
	return out
}

func isMember(trust *mesh.Trust, name string) (member bool) {
	if trust != nil {
		_, member = trust.Member(mesh.ClusterName(name))
	}
	return member
}

func named(name string) func(*adminpb.Cluster) bool {
	return func(c *adminpb.Cluster) bool { return c.GetName() == name }
}

func gatewayProblems(gateways []Gateway) (out []*adminpb.Problem) {
	for i := range gateways {
		g := &gateways[i]
		p := &adminpb.Problem{Id: "gateway/" + nameOf(g.Service), Severity: adminjson.Critical, Clients: []string{"the gateway's clients"}}
		switch g.State {
		case disconnected:
			p.Summary, p.Next = "gateway "+nameOf(g.Service)+" has no connected proxy", "isthmus proxy status"
			p.Cause = "its pods are down, or cannot reach the control plane"
		case noRoute:
			p.Summary = fmt.Sprintf("gateway %s had no route for %d of %d requests in the last minute", nameOf(g.Service), g.unrouted, g.Number)
			p.Cause, p.Next = "a route that it was serving was deleted or changed", "isthmus events"
			p.Requests, p.Errors, p.SinceUnixMs = g.Number, g.unrouted, g.since.UnixMilli()
		default:
			state := health.Calls{Number: g.Number, Errors: g.misrouted}.State()
			if g.misrouted < health.Few || state == health.Well {
				continue
			}
			if state != health.Failing {
				p.Severity = adminjson.Warning
			}
			p.Summary = fmt.Sprintf("%d of %d requests to gateway %s failed in the last minute", g.misrouted, g.Number, nameOf(g.Service))
			p.Cause, p.Next = "a route leads to a Service, port or subset that does not exist", "isthmus analyze"
			p.Requests, p.Errors = g.Number, g.misrouted
		}
		out = append(out, p)
	}
	return out
}

// clusters returns an entry for each member that is unreachable, or was so within the counts' window. It needs mu.
func (l *List) clusters(in *Input) map[string]*adminpb.Problem {
	out, lost := map[string]*adminpb.Problem{}, map[string]time.Time{}
	entry := func(name, state string) *adminpb.Problem {
		out[name] = &adminpb.Problem{
			Id: "cluster/" + name, Severity: adminjson.Warning, Summary: "cluster " + name + state, Next: "isthmus cluster list",
		}
		return out[name]
	}
	for name, at := range l.lost {
		if in.Now.Sub(at) < aftermath && isMember(in.Snapshot.Trust, name) {
			lost[name] = at
			entry(name, " is back, but calls failed in the last minute").Cause = "it was unreachable"
		}
	}
	for _, c := range in.Lost {
		p := entry(c.GetName(), " is unreachable")
		if seen := c.GetLastSeenSeconds(); seen > 0 {
			p.SinceUnixMs = in.Now.Add(-time.Duration(seen * float64(time.Second))).UnixMilli()
		}
		if c.GetGatewayUp() {
			p.Summary = "cluster " + c.GetName() + ": " + health.NoControlPlane
			p.Cause = "its gateway still serves, so its last known endpoints stay in use"
			continue
		}
		lost[c.GetName()], p.Cause = in.Now, "the cluster, its east-west gateway or the network to it is down"
		if health.Condition(c.GetState(), false) == "dead" {
			p.Summary = "cluster " + c.GetName() + " is dead"
		}
	}
	l.lost = lost
	return out
}

// group returns the entries of destinations, except for those that it adds to the entry of their cause.
func group(in *Input, clusters map[string]*adminpb.Problem) (out []*adminpb.Problem) {
	entries, causes := map[stat.Service]*adminpb.Problem{}, map[stat.Service]*adminpb.Problem{}
	lost := func(name string) *adminpb.Problem {
		if i := slices.IndexFunc(in.Lost, named(name)); i >= 0 && in.Lost[i].GetGatewayUp() {
			return nil
		}
		return clusters[name]
	}
	exporter := func(s stat.Service) (p *adminpb.Problem) {
		if imported := in.Snapshot.Imports.At(mesh.ServiceName(s)); imported != nil {
			for i := range imported.Exporters {
				p = cmp.Or(p, lost(string(imported.Exporters[i].Cluster)))
			}
		}
		return p
	}
	var order []stat.Service
	for i := range in.Failing {
		d := &in.Failing[i]
		order, entries[d.Service] = append(order, d.Service), proto.CloneOf(d.problem)
		if failures := d.diagnosis.GetFailures(); len(failures) > 0 && strings.HasPrefix(d.problem.GetId(), "calls/") {
			switch f := failures[0]; {
			case f.GetCluster() == "":
				causes[d.Service] = exporter(cmp.Or(stat.Service{Namespace: f.GetBackendNamespace(), Name: f.GetBackend()}, d.Service))
			case f.GetCause().GetReason() != "server":
				causes[d.Service] = lost(f.GetCluster())
			}
		}
	}
	for _, s := range in.Unready {
		name := stat.Service{Namespace: s.GetNamespace(), Name: s.GetName()}
		if entries[name] == nil {
			order, causes[name], entries[name] = append(order, name), exporter(name), &adminpb.Problem{
				Id: "endpoints/" + nameOf(name), Severity: adminjson.Warning, Summary: nameOf(name) + " has no ready endpoint in any cluster",
				Cause: "its pods are down or fail their probes", Next: "isthmus service list -n " + name.Namespace, Services: []string{nameOf(name)},
			}
		}
	}
	for i := range in.Failing {
		d := &in.Failing[i]
		if root, found := d.deepest(entries); found && causes[d.Service] == nil {
			causes[d.Service] = cmp.Or(causes[root], entries[root])
		}
	}
	for _, name := range order {
		if cause := causes[name]; cause != nil {
			merge(cause, entries[name], slices.ContainsFunc(in.Lost, named(strings.TrimPrefix(cause.GetId(), "cluster/"))))
		} else {
			out = append(out, entries[name])
		}
	}
	return out
}

// deepest returns the dependency that makes a destination's servers respond with errors.
func (d *Destination) deepest(listed map[stat.Service]*adminpb.Problem) (stat.Service, bool) {
	failures := d.diagnosis.GetFailures()
	if len(failures) == 0 || !slices.Contains([]string{"server", "unreported", "UT", "DC"}, failures[0].GetCause().GetReason()) {
		return stat.Service{}, false
	}
	for _, dependency := range d.diagnosis.GetDependencies() {
		name := stat.Service{Namespace: dependency.GetNamespace(), Name: dependency.GetName()}
		if dependency.GetDeepest() && name != d.Service && listed[name] != nil {
			return name, true
		}
	}
	return stat.Service{}, false
}

// merge adds an effect to its cause. A cluster that is back stays a warning.
func merge(cause, effect *adminpb.Problem, stillLost bool) {
	ofCluster := strings.HasPrefix(cause.GetId(), "cluster/")
	if effect.GetSeverity() == adminjson.Critical && (stillLost || !ofCluster) {
		cause.Severity = adminjson.Critical
	}
	if ofCluster {
		cause.Requests, cause.Errors = cause.GetRequests()+effect.GetRequests(), cause.GetErrors()+effect.GetErrors()
	}
	cause.Services = append(cause.Services, effect.GetServices()[0])
	for _, client := range effect.GetClients() {
		if len(cause.GetClients()) < mostClients && !slices.Contains(cause.GetClients(), client) {
			cause.Clients = append(cause.Clients, client)
		}
	}
}

// markExpired makes the warning about gateway certificates critical once one has expired. The check's status sets an exit code.
func markExpired(p *adminpb.Problem, in *Input) {
	for name, c := range in.Snapshot.Certificates().All() {
		if c.NotAfter.Before(in.Now) && (p.GetSinceUnixMs() == 0 || c.NotAfter.UnixMilli() < p.GetSinceUnixMs()) {
			p.Severity, p.SinceUnixMs = adminjson.Critical, c.NotAfter.UnixMilli()
			p.Cause = fmt.Sprintf("the certificate %s has expired, so clients reject it", name)
		}
	}
}

// onlyOfLost reports whether a warning is about no members except those that have entries of their own.
func onlyOfLost(c health.Check, trust *mesh.Trust, clusters map[string]*adminpb.Problem) (lost bool) {
	for _, name := range c.Members {
		if isMember(trust, string(name)) && name != trust.Self {
			if clusters[string(name)] == nil {
				return false
			}
			lost = true
		}
	}
	return lost && c.Status == health.Warn
}

// refine reports whether a check's entry adds anything to the list. Proxies that are only taking an update are advice.
func refine(p *adminpb.Problem, listed []*adminpb.Problem, proxies []*adminpb.Proxy) bool {
	has := func(prefixes ...string) bool {
		return slices.ContainsFunc(listed, func(other *adminpb.Problem) bool {
			return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(other.GetId(), prefix) })
		})
	}
	switch id := p.GetId(); {
	case p.GetSeverity() == adminjson.Critical:
	case id == "check/services":
		return false
	case id == "check/peers":
		return !has("cluster/")
	case id == "check/calls" || id == "check/denials":
		return !has("calls/", "denials/", "cluster/")
	case id == "check/proxies":
		var away []string
		for _, proxy := range proxies {
			if !proxy.GetConnected() && (proxy.GetKind() != string(mesh.Ingress) || !has("gateway/")) {
				away = append(away, proxy.GetInstance())
			}
		}
		slices.Sort(away)
		if len(away) == 0 {
			p.Severity = adminjson.Advice
			return !has("gateway/")
		}
		p.Summary, p.Next, p.Hint = "proxies are disconnected: "+hint.Several(away, mostClients), "isthmus proxy status", ""
	}
	return true
}

// date sets when each problem began. Lists are made on demand, so a new entry may be old. It needs mu.
func (l *List) date(items []*adminpb.Problem, in *Input) {
	pending, recent := map[string]*adminpb.Problem{}, in.Now.Sub(l.made) < watched
	for _, p := range items {
		kind, subject, _ := strings.Cut(p.GetId(), "/")
		switch since, known := l.since[p.GetId()]; {
		case known && recent && (kind != "check" || p.GetSinceUnixMs() == 0):
			p.SinceUnixMs = since
		case kind == "calls" || kind == "denials":
			p.SinceUnixMs, pending[subject] = in.Now.UnixMilli(), p
		case recent && p.GetSinceUnixMs() == 0:
			p.SinceUnixMs = in.Now.UnixMilli()
		}
	}
	// Go back until each destination has had a period without harm. The periods double, so that an hour takes nine.
	for end, d := in.Now, 15*time.Second; len(pending) > 0 && d < time.Hour; end, d = end.Add(-d), in.Now.Sub(end)+d {
		calls := map[string]health.Calls{}
		for r := range in.Traffic.Window(end, d).Rows() {
			if name := nameOf(stat.ServiceOf(r.Service)); pending[name] != nil {
				calls[name] = add(calls[name], callsOf(r))
			}
		}
		for name, p := range pending {
			if calls[name].State() != health.Well {
				p.SinceUnixMs = end.UnixMilli()
			} else if d >= time.Minute {
				delete(pending, name)
			}
		}
	}
	l.made, l.since = in.Now, map[string]int64{}
	for _, p := range items {
		l.since[p.GetId()] = p.GetSinceUnixMs()
	}
}
