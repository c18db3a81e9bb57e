package scenario

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/test/internal/traffic"
)

// The namespaces. Most of a scenario is about the service web in Shop, so that its rules, flows and events meet.
const (
	Shop = "shop"
	Bank = "bank"
	web  = "web"
)

// Generate returns the scenario of a seed. A change to the generator changes what a seed means.
func Generate(seed int) *Scenario { return Generator().Example(seed) }

// Generator draws scenarios.
func Generator() *rapid.Generator[*Scenario] {
	return rapid.Custom(func(t *rapid.T) *Scenario {
		g := &generator{t: t, Scenario: new(Scenario)}
		g.mesh()
		for range g.between(5, 8) {
			g.flow()
		}
		for range g.between(2, 5) {
			g.Rules = append(g.Rules, g.rules(g.Start())...)
		}
		g.events(g.between(14, 22))
		return g.Scenario
	})
}

type generator struct {
	*Scenario
	t    *rapid.T
	pods int // how many have been named
}

// between draws from low to high uniformly. Rapid's own integers favour small values, which suits cheap cases only.
func (g *generator) between(low, high int) int {
	n := 0
	for range 12 {
		n = 2*n + when(rapid.Bool().Draw(g.t, "bit"), 1)
	}
	return low + n%(high-low+1)
}

func (g *generator) chance(percent int) bool { return g.between(1, 100) <= percent }

// pick draws one of the choices. Repeating a choice makes it more likely.
func pick[T any](g *generator, choices ...T) T { return choices[g.between(0, len(choices)-1)] }

func (g *generator) mesh() {
	g.Clusters = pick(g, 1, 2, 2, 2, 2, 3, 3, 3)
	g.service(web, Shop, 85, 1, 1, 2, 2, 3)
	if g.chance(65) {
		g.service("canary", Shop, 50, 1)
	}
	if g.chance(30) {
		g.service("books", Bank, 30, 1)
	}
	g.Pods = append(g.Pods, Pod{Name: "client-1", Cluster: pick(g, East, pick(g, g.ClusterNames()...)), Namespace: Shop})
	if g.chance(70) {
		g.Pods = append(g.Pods, Pod{Name: "client-2", Cluster: pick(g, g.ClusterNames()...), Namespace: pick(g, Shop, Bank, Bank)})
	}
}

func (g *generator) service(name, namespace string, percentOfClusters int, replicas ...int) {
	s := Service{Name: name, Namespace: namespace}
	s.Clusters = Filter(g.ClusterNames(), func(string) bool { return g.chance(percentOfClusters) })
	if len(s.Clusters) == 0 {
		s.Clusters = []string{pick(g, g.ClusterNames()...)}
	}
	s.Undeclared = Filter(Ports(), func(port int) bool { return port != traffic.TLSPort && g.chance(35) })
	if name != web && namespace == Shop { // a canary has the ports of its service
		s.Undeclared = g.Service(web).Undeclared
	}
	g.Services = append(g.Services, s)
	for _, c := range s.Clusters {
		for range pick(g, replicas...) {
			g.Pods = append(g.Pods, g.pod(s, c))
		}
	}
}

func (g *generator) pod(s Service, cluster string) Pod {
	g.pods++
	return Pod{
		Name: fmt.Sprintf("%s-%d", s.Name, g.pods), Cluster: cluster, Namespace: s.Namespace, Service: s.Name,
		Version: pick(g, "v1", "v1", "v2"), NoProbe: g.chance(30),
	}
}

func (g *generator) someService() Service {
	return pick(g, g.Services[0], g.Services[0], pick(g, g.Services...))
}

func (g *generator) someCaller() Pod {
	return pick(g, Filter(g.Pods, func(p Pod) bool { return p.Service == "" })...)
}

func (g *generator) flow() {
	to, from := g.someService(), g.someCaller()
	f := Flow{Name: fmt.Sprint("flow-", len(g.Flows)+1), From: from.Name, To: to.Name, Port: traffic.HTTPPort, Bytes: 100}
	f.Kind = pick(g, traffic.CallGet, traffic.CallGet, traffic.CallGet, traffic.CallPost, traffic.CallPost, traffic.CallGRPC,
		traffic.CallGRPC, traffic.CallWebSocket, traffic.CallTCP, traffic.CallTCP, traffic.CallTLS, traffic.CallSend)
	switch f.Kind {
	case traffic.CallGRPC:
		f.Port = pick(g, traffic.GRPCPort, traffic.GRPCPort, traffic.HTTPPort)
	case traffic.CallTCP, traffic.CallSend:
		f.Port = traffic.TCPPort
	case traffic.CallTLS:
		f.Port = traffic.TLSPort
	}
	if f.Kind.HTTP() {
		f.Marked, f.Token, f.Reuse = g.chance(50), pick(g, NoToken, NoToken, ValidToken, ValidToken, ForgedToken), g.chance(50)
		f.Abrupt = f.Kind == traffic.CallWebSocket && g.chance(25)
		f.Fail = (f.Kind == traffic.CallGet || f.Kind == traffic.CallPost) && g.chance(12)
	}
	switch pick(g, "", "", "", "large", "slow", "work", "pause") {
	case "large":
		f.Bytes = pick(g, 70_000, 1_200_000)
	case "slow":
		f.Bytes, f.Slow = 100_000, true
	case "work":
		f.WorkMs = 500
	case "pause":
		f.PauseMs, f.Reuse = 500, false
	}
	f.WorkMs = max(f.WorkMs, when(f.Fail, 500)) // so that retries are under way during events
	switch n := g.between(1, 100); {
	case n <= 25 && f.Port != traffic.TCPPort:
		f.From = Ingress
		if !slices.ContainsFunc(g.Rules, func(r Rule) bool { return r.Service == f.To && r.Route.Port == f.Port }) {
			g.Rules = append(g.Rules, g.routeFor(g.Start(), f, true)...)
		}
	case n > 92:
		f.From, f.Reuse = Plaintext, false
		f.To = pick(g, Filter(g.Pods, func(p Pod) bool { return p.Service == to.Name })...).Name
	case slices.Contains(to.Clusters, from.Cluster):
		f.By = pick(g, Clusterset, Clusterset, Clusterset, Clusterset, Clusterset, Local, Local, Entry)
		g.Rules = append(g.Rules, when(f.By == Entry, []Rule{{Kind: ServiceEntry, Namespace: to.Namespace, Service: to.Name}})...)
	}
	g.Flows = append(g.Flows, f)
}

// events draws n events that are possible in their order. The runner ends the faults that remain.
func (g *generator) events(n int) {
	for s := g.Start(); len(g.Events) < n; {
		for _, e := range g.event(s) {
			if !s.Allows(e) {
				break
			}
			g.Events, s = append(g.Events, e), s.After(e)
		}
	}
}

func (g *generator) deletion(r Rule) []Event {
	r.Cluster = when(r.Route.Ingress || g.chance(25), r.Cluster)
	return []Event{{Do: Delete, Rule: &r}}
}

func (r Rule) restricts() bool {
	return r.Kind == AuthorizationPolicy || r.Kind == RequestAuthentication || r.Tight || r.Withdrawn || r.Route.Reply != 0 || r.Route.NoGrant
}

func (g *generator) event(s State) []Event {
	if g.chance(22 * len(s.Faults)) {
		return []Event{{Do: Restore, Target: pick(g, slices.Sorted(maps.Keys(s.Faults))...)}}
	}
	// Doing a thing twice finds what the first time left behind.
	if n := len(g.Events); n > 0 && g.Events[n-1].Rule == nil && s.Allows(g.Events[n-1]) && g.chance(35) {
		return g.Events[n-1:]
	}
	// Most faults hit what a flow depends on.
	f := pick(g, g.Flows...)
	near := cmp.Or(s.Pod(f.From).Cluster, East)
	pods := Filter(s.Pods, func(p Pod) bool { return p.Service == f.To })
	if local := Filter(pods, func(p Pod) bool { return p.Cluster == near }); len(local) > 0 && g.chance(60) {
		pods = local
	}
	if len(pods) == 0 || g.chance(15) {
		pods = s.Pods
	}
	cluster, pod := pick(g, s.Members()...), pick(g, pods...)
	if s.Drained[cluster] && g.chance(40) {
		return []Event{{Do: Undrain, Target: Target(cluster)}}
	}
	// A rule that refuses calls hides what else happens to them, so it does not stay long.
	if refusing := Filter(s.Rules, Rule.restricts); len(refusing) > 0 && g.chance(20) {
		return g.deletion(pick(g, refusing...))
	}
	if len(s.Members()) > 1 && g.chance(14) {
		return g.membership(s, cluster)
	}
	switch n := g.between(1, 96); {
	case n <= 27:
		var events []Event
		for _, r := range g.rules(s) {
			events = append(events, Event{Do: Apply, Rule: &r})
		}
		return events
	case n <= 31 && len(s.Rules) > 0:
		return g.deletion(pick(g, s.Rules...))
	case n <= 35:
		v := g.someService()
		pod = g.pod(v, pick(g, v.Clusters...))
		return []Event{{Do: Add, Pod: &pod}}
	case n <= 40:
		called := slices.ContainsFunc(g.Flows, func(f Flow) bool { return f.To == pod.Name })
		return when(pod.Service != "" && !called, []Event{{Do: Remove, Pod: &pod}})
	case n <= 56:
		return when(pod.Service != "", []Event{{Do: pick(g, Kill, Kill, Kill, Hang, Hang, Restart), Target: pod.Part(App)}})
	case n <= 67:
		proxy := pick(g, pod.Part(Sidecar), pod.Part(Sidecar), pod.Part(Sidecar), Of(cluster, Gateway), Of(cluster, Gateway), Of(East, Ingress))
		return []Event{{Do: pick(g, Kill, Kill, Hang, Hang, Restart), Target: proxy}}
	case n <= 78:
		return []Event{{Do: pick(g, Kill, Kill, Hang, Restart, Restart), Target: Of(cluster, ControlPlane)}}
	case n <= 82:
		return when(s.Clusters > 1, []Event{{Do: Cut, Target: Target(cluster)}})
	case n <= 89:
		return []Event{{Do: Stall, Target: Of(f.Name, Readers)}}
	case n <= 92:
		return []Event{{Do: Drain, Target: Target(cluster)}}
	case n <= 94:
		return []Event{{Do: Rotate}}
	}
	// Late, because an evicted cluster takes no part in the rest.
	return when(len(g.Events) > 10, []Event{{Do: Evict, Target: Target(cluster)}})
}

// membership draws events that replace a cluster's address, its state or its role.
func (g *generator) membership(s State, cluster string) []Event {
	do := pick(g, Move, Move, Rejoin, Rejoin, Rebuild, Transfer)
	e := Event{Do: do, Target: Target(cluster)}
	switch {
	case do == Move && cluster != s.Authority && g.chance(50):
		return []Event{{Do: Kill, Target: Of(s.Authority, ControlPlane)}, e}
	case do == Rejoin && g.chance(30): // the proxies then reconnect with certificates from before both
		return []Event{e, e, {Do: Restart, Target: Of(cluster, ControlPlane)}}
	}
	return []Event{e}
}
