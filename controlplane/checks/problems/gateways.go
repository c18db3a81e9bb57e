package problems

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/world"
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
	State     string
	PerSecond float64
	Took      traffic.Counts
	// Responses are the HTTP requests among Number, Rejected those with a 4xx, and unrouted those for which it had no route.
	Responses, Rejected, unrouted uint64
	since                         time.Time
	// misrouted are the requests whose route has no usable destination. They count at no service.
	misrouted uint64
}

// outage is what a gateway served before most of its responses became "no route".
type outage struct {
	served       uint64 // in a minute
	since, noted time.Time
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
				o = findOutage(name, t, now)
			}
			o.noted = now
			l.outages[name] = o
			if g.lostRoutes(o.served) || recent.lostRoutes(o.served/uint64(time.Minute/glance)) {
				g.State, g.since = noRoute, o.since
			}
		}
		out = append(out, *g)
	}
	return out
}

// findOutage goes back to the last minute in which a gateway did not mostly lack routes.
func findOutage(name stat.Service, t Traffic, now time.Time) outage {
	o := outage{since: now}
	for end := now; now.Sub(end) < time.Hour; end = end.Add(-time.Minute) {
		g := countGateways(t.Window(end, time.Minute), map[stat.Service]string{name: ""})[name]
		o.served = max(o.served, g.Number-g.unrouted)
		if g.unrouted > 0 {
			o.since = end
		}
		if end != now && !g.mostlyUnrouted() {
			break
		}
	}
	return o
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
		g.Calls, g.PerSecond, g.Responses = add(g.Calls, callsOf(r)), g.PerSecond+r.PerSecond, g.Responses+r.Requests
		g.Took.Add(r.Counts)
		if r.Code/100 == 4 {
			g.Rejected += r.Requests
		}
		switch {
		case r.Service != "":
		case r.Flags == "NR" || r.Route == "none" && r.Code == 404: // the translator's last route for hosts that check JWT claims
			g.unrouted += r.Requests
		case r.Failed() && r.Code != 0: // gRPC has the status 200
			g.misrouted += r.Requests
		}
	}
	return out
}
