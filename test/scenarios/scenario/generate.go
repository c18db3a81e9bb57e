package scenario

import (
	"fmt"
	"slices"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/test/kit/loadgen"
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
		g.events(g.between(12, 18))
		g.Sparse = g.Clusters > 1 && g.chance(when(g.Clusters > 2, 30)+25) // only three clusters have idle members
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
	g.Older = when(g.Clusters > 1 && g.chance(20), pick(g, g.ClusterNames()...))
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
		last := &g.Pods[len(g.Pods)-1]
		last.Zone = g.zone(last.Cluster)
	}
}

func (g *generator) service(name, namespace string, percentOfClusters int, replicas ...int) {
	s := Service{Name: name, Namespace: namespace}
	s.Clusters = Filter(g.ClusterNames(), func(string) bool { return g.chance(percentOfClusters) })
	if len(s.Clusters) == 0 {
		s.Clusters = []string{pick(g, g.ClusterNames()...)}
	}
	s.Undeclared = Filter(Ports(), func(port int) bool { return port != loadgen.TLSPort && g.chance(35) })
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
		Version: pick(g, "v1", "v1", "v2"), NoProbe: g.chance(30), Zone: g.zone(cluster),
	}
}

func (g *generator) zone(cluster string) string {
	return when(cluster == East && g.chance(35), SecondZone)
}

func (g *generator) someService() Service {
	return pick(g, g.Services[0], g.Services[0], pick(g, g.Services...))
}

func (g *generator) someCaller() Pod {
	return pick(g, Filter(g.Pods, func(p Pod) bool { return p.Service == "" })...)
}

func (g *generator) flow() {
	to, from := g.someService(), g.someCaller()
	f := Flow{Name: fmt.Sprint("flow-", len(g.Flows)+1), From: from.Name, To: to.Name, Port: loadgen.HTTPPort, Bytes: 100}
	f.Kind = pick(g, loadgen.CallGet, loadgen.CallGet, loadgen.CallGet, loadgen.CallPost, loadgen.CallPost, loadgen.CallGRPC,
		loadgen.CallGRPC, loadgen.CallWebSocket, loadgen.CallTCP, loadgen.CallTCP, loadgen.CallTLS, loadgen.CallSend)
	switch f.Kind {
	case loadgen.CallGRPC:
		f.Port = pick(g, loadgen.GRPCPort, loadgen.GRPCPort, loadgen.HTTPPort)
	case loadgen.CallTCP, loadgen.CallSend:
		f.Port = loadgen.TCPPort
	case loadgen.CallTLS:
		f.Port = loadgen.TLSPort
	}
	if f.Kind.HTTP() {
		f.Marked, f.Token, f.Reuse = g.chance(50), pick(g, NoToken, NoToken, ValidToken, ValidToken, ForgedToken), g.chance(50)
		f.Abrupt = f.Kind == loadgen.CallWebSocket && g.chance(25)
	}
	if f.Kind == loadgen.CallGet || f.Kind == loadgen.CallPost {
		n := g.between(1, 100)
		f.Fail, f.Drop = n <= 8, n > 75
	} else {
		f.Sessions = f.Kind != loadgen.CallSend && !f.Abrupt && g.chance(60)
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
	f.WorkMs = max(f.WorkMs, when(f.Doomed(), 500)) // so that retries are under way during events
	switch n := g.between(1, 100); {
	case n <= 25 && f.Port != loadgen.TCPPort:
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
