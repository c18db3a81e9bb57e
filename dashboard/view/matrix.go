package view

import (
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
)

// Matrix is all pairs of clusters between which there are calls: a row each, and many rows.
type Matrix struct {
	Clusters []string `json:"clusters"` // by region
	// Pairs are the places in Clusters of the caller and of the server, the last minute's calls, and their health:
	// 0 well, 1 failing, 2 denying, 3 degraded.
	Pairs [][4]uint64 `json:"pairs"`
}

// MatrixOf is about the members.
func MatrixOf(members *adminpb.ListClustersResponse, edges *adminpb.EdgesResponse) Matrix {
	list := slices.Clone(members.GetClusters())
	slices.SortStableFunc(list, func(a, b *adminpb.Cluster) int {
		return slices.Compare([]string{a.GetRegion(), a.GetName()}, []string{b.GetRegion(), b.GetName()})
	})
	out, at := Matrix{Clusters: []string{}, Pairs: [][4]uint64{}}, map[string]int{}
	for i, c := range list {
		out.Clusters, at[c.GetName()] = append(out.Clusters, c.GetName()), i
	}
	pairs := network{} // Istio's clients have an edge of their own
	for _, e := range edges.GetEdges() {
		pairs.add(e.GetSource().GetCluster(), e.GetDestination().GetCluster(), e)
	}
	roads, _ := pairs.roads(len(pairs), func(string) bool { return false })
	for _, r := range roads {
		from, known := at[r.From]
		if to, found := at[r.To]; known && found {
			state := slices.Index([]Health{Well, Failing, Denying, Degraded}, r.Health)
			out.Pairs = append(out.Pairs, [4]uint64{uint64(from), uint64(to), r.Requests, uint64(state)})
		}
	}
	return out
}
