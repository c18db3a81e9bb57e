package view

import (
	"cmp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/health"
)

// mostNodes limits the size of a graph.
const mostNodes = 1000

// Graph is the services of all clusters, or a selection of them, and the requests between them.
type Graph struct {
	Nodes  []Node `json:"nodes"`
	Roads  []Road `json:"roads"`
	Rest   int    `json:"rest"`   // how many more roads there are
	Beyond int    `json:"beyond"` // how many more services
}

// Node is a service in one cluster, or a source of requests.
type Node struct {
	ID string `json:"id"` // as in Road
	// Kind is one of:
	//
	//	service       a service in Cluster
	//	workload      a client that is not a service, such as an ingress gateway
	//	clients       the clients in Cluster whose names are not reported to this cluster
	//	unidentified  clients of Cluster's services whose cluster is unknown: unauthenticated, or not granted to this cluster
	//	unserved      a service for which requests found no endpoint in any cluster
	//	external      a host outside the mesh
	Kind      string  `json:"kind"`
	Cluster   string  `json:"cluster"` // empty: outside of the mesh, or nobody was found
	Namespace string  `json:"namespace"`
	Name      string  `json:"name"` // empty for clients and unidentified
	Health    Health  `json:"health"`
	RPS       float64 `json:"rps"` // of calls to it that are on the map
	Healthy   *uint32 `json:"healthy"`
	Total     *uint32 `json:"total"`
	Sessions
}

// nodes are those of a graph, by ID.
type nodes map[string]*Node

func (all nodes) add(kind, cluster, namespace, name string) *Node {
	id := cluster + "/" + namespace + "/" + name
	if kind == "clients" {
		id = cluster
	}
	if all[id] == nil {
		all[id] = &Node{ID: id, Kind: kind, Cluster: cluster, Namespace: namespace, Name: name}
	} else if kind == "service" { // it was first seen as a client
		all[id].Kind = kind
	}
	return all[id]
}

func (all nodes) source(e *adminpb.Edge) *Node {
	switch from := e.GetSource(); {
	case from.GetWorkload() != "":
		return all.add("workload", from.GetCluster(), from.GetNamespace(), from.GetWorkload())
	case from.GetCluster() != "":
		return all.add("clients", from.GetCluster(), "", "")
	}
	return all.add("unidentified", e.GetDestination().GetCluster(), "", "")
}

// destination is the node that an edge leads to. A request that found no endpoint names no cluster; if the service
// exists in only one, the edge leads there, so that the services of a lost cluster stay in that cluster.
func (all nodes) destination(e *adminpb.Edge, places map[serviceKey][]Place) *Node {
	cluster, key := e.GetDestination().GetCluster(), serviceKey{e.GetServiceNamespace(), e.GetService()}
	if cluster == "" && len(places[key]) == 1 {
		cluster = places[key][0].Cluster
	}
	kind := "service"
	switch {
	case cluster == "" && key.namespace == "":
		kind = "external"
	case cluster == "":
		kind = "unserved"
	}
	n := all.add(kind, cluster, key.namespace, cmp.Or(key.name, "unknown")) // as in the metrics' labels
	for _, p := range places[key] {
		if p.Cluster == cluster {
			n.Health, n.Healthy, n.Total = p.Health, p.Healthy, p.Total
		}
	}
	if n.Health == Idle { // it gets requests after all, which its own row lacks
		n.Health = Down
	}
	return n
}

// GraphOf builds the graph of edges. Known services are in it even without requests; if in is set, only those of that
// cluster. missed lists the services for which the local east-west gateway found no endpoint.
func GraphOf(edges *adminpb.EdgesResponse, known Services, in string, missed *adminpb.StatResponse) Graph {
	found, all, places := nodes{}, network{}, map[serviceKey][]Place{}
	for _, s := range known.Items {
		places[serviceKey{s.Namespace, s.Name}] = s.Places
		for _, p := range s.Places {
			if in == "" || p.Cluster == in {
				n := found.add("service", p.Cluster, s.Namespace, cmp.Or(s.Name, s.Host))
				n.Health, n.Healthy, n.Total = p.Health, p.Healthy, p.Total
			}
		}
	}
	for _, e := range edges.GetEdges() {
		to := found.destination(e, places)
		s := all.add(found.source(e).ID, to.ID, e)
		s.stale = silent(places[serviceKey{to.Namespace, to.Name}], to.Cluster)
		s.misses = s.misses || slices.ContainsFunc(missed.GetStats(), func(m *adminpb.Stat) bool {
			return m.GetCalls().GetErrors() > 0 && m.GetCluster() == to.Cluster && m.GetNamespace() == to.Namespace && m.GetName() == to.Name
		})
	}
	gone := func(place string) bool { return found[place].Health == Down }
	roads, rest := all.roads(mostRoads, gone)
	// A node has all of its calls, as its row does, also those of edges that are not drawn.
	whole := map[string]*health.Calls{}
	for _, s := range all {
		whole[s.to] = cmp.Or(whole[s.to], &health.Calls{})
		whole[s.to].Add(&s.calls)
	}
	for id, calls := range whole {
		to := found[id]
		to.RPS, to.Sessions, to.Health = calls.PerSecond(), shown(calls).Sessions, worst(cmp.Or(to.Health, Well), Health(calls.State()))
	}
	out := Graph{Nodes: []Node{}, Rest: rest + int(edges.GetRest())}
	for _, n := range found {
		n.Health = cmp.Or(n.Health, Unknown) // it only calls
		out.Nodes = append(out.Nodes, *n)
	}
	out.keep(roads)
	return out
}

// keep leaves the worst and busiest nodes, and the roads between them.
func (g *Graph) keep(roads []Road) {
	at := func(h Health) int {
		if h == Unknown {
			return len(order)
		}
		return slices.Index(order, h)
	}
	slices.SortFunc(g.Nodes, func(a, b Node) int {
		return cmp.Or(cmp.Compare(at(a.Health), at(b.Health)), cmp.Compare(b.RPS, a.RPS), cmp.Compare(b.Open, a.Open), strings.Compare(a.ID, b.ID))
	})
	g.Beyond = max(0, len(g.Nodes)-mostNodes)
	g.Nodes = g.Nodes[:len(g.Nodes)-g.Beyond]
	slices.SortFunc(g.Nodes, func(a, b Node) int { return strings.Compare(a.ID, b.ID) })
	shown := map[string]bool{}
	for _, n := range g.Nodes {
		shown[n.ID] = true
	}
	g.Roads = []Road{}
	for _, r := range roads {
		if shown[r.From] && shown[r.To] {
			g.Roads = append(g.Roads, r)
		} else {
			g.Rest++
		}
	}
}
