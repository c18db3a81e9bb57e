package problems

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// The states of a gateway that does not serve.
const (
	disconnected = "disconnected"
	noRoute      = "no route"
)

const (
	// leastServed is the number of routed requests in a window from which a gateway counts as serving.
	leastServed = 5
	// glance is the window in which a busy gateway's loss of routes shows.
	glance = 10 * time.Second
)

// Gateway is the requests that an ingress or egress gateway's workload got in the last minute.
type Gateway struct {
	stat.Service
	health.Calls
	// State is fresh, disconnected or no route.
	State string
	// unrouted requests matched no route, and misrouted ones had a route without a destination. Both count at no service.
	unrouted, misrouted uint64
}

// outage is what a gateway served before most of its responses became "no route".
type outage struct {
	served uint64 // in a minute
	noted  time.Time
}

func (g *Gateway) mostlyUnrouted() bool { return g.unrouted >= health.Few && 2*g.unrouted > g.Number }

// lostRoutes compares a window with the usual number of routed requests in it. A scanner adds 404s, but does not halve those.
func (g *Gateway) lostRoutes(usual uint64) bool {
	return g.mostlyUnrouted() && usual >= leastServed && 2*(g.Number-g.unrouted) < usual
}

// Gateways returns this cluster's gateways, sorted by name.
func (l *List) Gateways(snapshot *world.Snapshot, proxies []*adminpb.Proxy, t Traffic, now time.Time) []Gateway {
	connected, states := map[string]bool{}, map[stat.Service]string{}
	for _, p := range proxies {
		connected[p.GetInstance()] = p.GetConnected()
	}
	for name, w := range snapshot.Workloads.All() {
		if !w.Ingress || w.Bare {
			continue
		}
		key := stat.Service{Namespace: name.Namespace, Name: traffic.Of("", w).Workload}
		states[key] = cmp.Or(states[key], disconnected)
		if connected[name.String()] {
			states[key] = string(stat.Fresh)
		}
	}
	if len(states) == 0 {
		return nil
	}
	minute, lately := countGateways(t.Window(now, time.Minute), states), countGateways(t.Window(now, glance), states)
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.outages
	l.outages = map[stat.Service]outage{}
	var out []Gateway
	for _, name := range slices.SortedFunc(maps.Keys(states), func(a, b stat.Service) int { return cmp.Compare(nameOf(a), nameOf(b)) }) {
		g := minute[name]
		recent := lately[name]
		if g.State != disconnected && (recent.mostlyUnrouted() || g.mostlyUnrouted()) {
			o := before[name]
			if now.Sub(o.noted) > time.Minute {
				o.served = servedBefore(name, t, now)
			}
			o.noted = now
			l.outages[name] = o
			if g.lostRoutes(o.served) || recent.lostRoutes(o.served/uint64(time.Minute/glance)) {
				g.State = noRoute
			}
		}
		out = append(out, *g)
	}
	return out
}

// servedBefore returns the most routed requests of a minute, back to the last one in which a gateway did not mostly lack routes.
func servedBefore(name stat.Service, t Traffic, now time.Time) (served uint64) {
	for end := now; now.Sub(end) < time.Hour; end = end.Add(-time.Minute) {
		g := countGateways(t.Window(end, time.Minute), map[stat.Service]string{name: ""})[name]
		served = max(served, g.Number-g.unrouted)
		if end != now && !g.mostlyUnrouted() {
			break
		}
	}
	return served
}

func countGateways(w telemetry.Window, states map[stat.Service]string) map[stat.Service]*Gateway {
	out := map[stat.Service]*Gateway{}
	for name, state := range states {
		out[name] = &Gateway{Service: name, State: state}
	}
	for r := range w.Rows() {
		g := out[stat.Service{Namespace: r.Source.Namespace, Name: r.Source.Workload}]
		if g == nil || r.From != w.Self || r.Reporter != traffic.Source {
			continue
		}
		g.Add(new(stat.CallsOf(r)))
		if unrouted(&r.Series) {
			g.unrouted += r.Requests
		} else if misrouted(&r.Series) {
			g.misrouted += r.Requests
		}
	}
	return out
}

// unrouted includes the translator's last route for hosts that check JWT claims.
func unrouted(s *traffic.Series) bool {
	return s.Service == "" && (s.Flags == "NR" || s.Route == "none" && s.Code == 404)
}

func misrouted(s *traffic.Series) bool { return s.Service == "" && s.Failed() && s.Code != 0 }

// gateways lists the gateways that do not serve, and returns the kinds of those that are disconnected.
func (b *builder) gateways() map[mesh.ProxyKind]bool {
	const noProxy, proxyStatus = "its pods are down, or cannot reach the control plane", "isthmus proxy status"
	down := map[mesh.ProxyKind]bool{}
	for i := range b.Gateways {
		g, name := &b.Gateways[i], nameOf(b.Gateways[i].Service)
		p := &adminpb.Problem{Id: "gateway/" + name, Severity: adminjson.Critical, Clients: []string{"the gateway's clients"}}
		switch state := (health.Calls{Number: g.Number, Errors: g.misrouted}).State(); {
		case g.State == disconnected:
			p.Summary, p.Cause, p.Next, down[mesh.Ingress] = "gateway "+name+" has no connected proxy", noProxy, proxyStatus, true
			b.addSince(p, time.Time{})
		case g.State == noRoute:
			p.Summary = fmt.Sprintf("gateway %s had no route for %d of %d requests in the last minute", name, g.unrouted, g.Number)
			p.Cause, p.Next, p.Requests, p.Errors = "a route that it was serving was deleted or changed", "isthmus events", g.Number, g.unrouted
			b.addSince(p, b.began(g, unrouted))
		case g.misrouted >= health.Few && state != health.Well:
			if state != health.Failing {
				p.Severity = adminjson.Warning
			}
			p.Summary = fmt.Sprintf("%d of %d requests to gateway %s failed in the last minute", g.misrouted, g.Number, name)
			p.Cause, p.Next = "a route leads to a Service, port or subset that does not exist", "isthmus analyze"
			p.Requests, p.Errors = g.Number, g.misrouted
			b.addSince(p, b.began(g, misrouted))
		}
	}
	eastWest := slices.DeleteFunc(slices.Clone(b.Proxies), func(p *adminpb.Proxy) bool { return p.GetKind() != string(mesh.EastWest) })
	if len(eastWest) > 0 && !slices.ContainsFunc(eastWest, (*adminpb.Proxy).GetConnected) {
		down[mesh.EastWest] = true
		b.addSince(&adminpb.Problem{
			Id: "gateway/east-west", Severity: adminjson.Warning, Cause: noProxy, Next: proxyStatus,
			Summary: "the east-west gateway has no connected proxy, so other clusters may not reach this one",
		}, time.Time{})
	}
	return down
}

// began returns when a gateway's requests began to be harmed.
func (b *builder) began(g *Gateway, harm func(*traffic.Series) bool) time.Time {
	var harmed, all []telemetry.Sample
	for r, samples := range b.Traffic.Window(b.Now, time.Hour).Samples(func(s *traffic.Series) bool {
		return s.Reporter == traffic.Source && g.Service == stat.Service{Namespace: s.Source.Namespace, Name: s.Source.Workload}
	}) {
		all = append(all, samples...)
		if harm(&r.Series) {
			harmed = append(harmed, samples...)
		}
	}
	first, _ := run(harmed, all, b.Now)
	return first
}
