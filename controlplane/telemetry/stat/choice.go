package stat

import (
	"cmp"
	"iter"
	"slices"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Choice is which edges somebody wants to see of very many. The zero value is all of them.
type Choice struct {
	// In is the cluster that an end is in.
	In mesh.ClusterName
	// Namespace and Name are those of the caller or of the service.
	Namespace, Name string
	// Hops widens a choice by name: with 2 come the calls of those who call it or are called by it, with 3 those of theirs.
	Hops int
	// Busiest is how many there may be; as many more that go wrong.
	Busiest int
}

// Of gives the chosen edges in the order that they had, and how many more there are.
func (c Choice) Of(edges Set) (chosen iter.Seq[Edge], rest int) {
	near := make([]int, len(edges)) // how many calls away an edge is; 0: it is not chosen
	for i := range edges {
		if source := edges[i].source.Value(); c.names(&source, edges[i].service.Value(), edges[i].destination.Value().Cluster) {
			near[i] = 1
		}
	}
	if c.Name != "" {
		c.widen(edges, near)
	}
	var of []int
	for i := range edges {
		if near[i] > 0 {
			of = append(of, i)
		}
	}
	if c.Busiest > 0 && len(of) > c.Busiest {
		slices.SortStableFunc(of, func(a, b int) int {
			return cmp.Or(cmp.Compare(near[a], near[b]), cmp.Compare(edges[b].number, edges[a].number))
		})
		kept := of[:c.Busiest:c.Busiest]
		for _, i := range of[c.Busiest:] {
			if edges[i].flags&isWrong != 0 && len(kept) < 2*c.Busiest {
				kept = append(kept, i)
			}
		}
		of, rest = kept, len(of)-len(kept)
		slices.Sort(of)
	}
	return func(yield func(Edge) bool) {
		for _, i := range of {
			if !yield(edges[i].edge()) {
				return
			}
		}
	}, rest
}

// names tells whether calls of source are chosen for themselves, to a service in a cluster.
func (c *Choice) names(source *traffic.Party, service Service, in mesh.ClusterName) bool {
	return (c.In == "" || source.Cluster == c.In || in == c.In) &&
		(c.Namespace == "" || source.Namespace == c.Namespace || service.Namespace == c.Namespace) &&
		(c.Name == "" || source.Workload == c.Name || service.Name == c.Name)
}

// node is who calls, or is called.
type node struct {
	cluster mesh.ClusterName
	Service
}

func nodesOf(source *traffic.Party, service Service, in mesh.ClusterName) [2]node {
	return [2]node{{source.Cluster, Service{source.Namespace, source.Workload}}, {in, service}}
}

func (k *kept) nodes() [2]node {
	source := k.source.Value()
	return nodesOf(&source, k.service.Value(), k.destination.Value().Cluster)
}

// widen adds the edges of who is at the ends of those found so far. Callers that nobody tells apart lead no further.
func (c *Choice) widen(edges Set, near []int) {
	found := map[node]bool{}
	for hop := 2; hop <= c.Hops; hop++ {
		for i := range edges {
			if near[i] == hop-1 {
				for _, n := range edges[i].nodes() {
					found[n] = found[n] || n.Name != ""
				}
			}
		}
		for i := range edges {
			if ends := edges[i].nodes(); near[i] == 0 && (found[ends[0]] || found[ends[1]]) {
				near[i] = hop
			}
		}
	}
}

// wrong reports whether an edge is shown even if it is not among the busiest.
func wrong(c *health.Calls, lost *uint64) bool {
	return c.State() != health.Well || c.Refused()+c.WouldDeny > 0 || lost != nil && *lost > 0
}

// Narrow leaves the rows that edges are made of which may be chosen, so that who asks about one service of very many does not pay for all. Both
// ends of a call agree on the clusters and on the service, if on nothing else.
func (c Choice) Narrow(w telemetry.Window, level Level) telemetry.Window {
	if c.In == "" && c.Namespace == "" && c.Name == "" {
		return w
	}
	hops, wanted, found := 1, map[road]bool{}, map[node]bool{}
	if c.Name != "" {
		hops = max(hops, c.Hops)
	}
	for hop := range hops {
		next := map[node]bool{}
		for r := range w.Rows() {
			source, service, in := r.Source, ServiceOf(r.Service), r.Destination.Cluster
			if level == ByService {
				source.Workload = source.App
			}
			ends := nodesOf(&source, service, in)
			backend, routed := backendOf(&r.Series)
			atBackend := routed && (hop == 0 && c.names(&source, backend, in) || found[node{in, backend}])
			if !atBackend && (hop == 0 && !c.names(&source, service, in) || hop > 0 && !found[ends[0]] && !found[ends[1]]) {
				continue
			}
			if routed { // a TCP server reports the backend
				wanted[road{source.Cluster, in, backend}], next[node{in, backend}] = true, true
			}
			wanted[road{source.Cluster, in, service}] = true
			for _, n := range ends {
				next[n] = n.Name != ""
			}
		}
		found = next
	}
	return w.Only(func(r *telemetry.Row) bool {
		service := ServiceOf(r.Service)
		return service == Service{} || r.Interrupted > 0 || wanted[road{r.Source.Cluster, r.Destination.Cluster, service}]
	})
}
