package view

import (
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
)

// Matrix is all pairs of clusters between which there are calls: a row each, and many rows.
type Matrix struct {
	Clusters []string `json:"clusters"` // by region
	// Pairs are the places in Clusters of the caller and of the server, requests in a minute, and 1 if calls fail.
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
	for _, e := range edges.GetEdges() {
		from, known := at[e.GetSource().GetCluster()]
		to, found := at[e.GetDestination().GetCluster()]
		if !known || !found {
			continue
		}
		r := network{}.add("", "", e).road(func(string) bool { return false })
		failed := uint64(0)
		if r.Health != Well {
			failed = 1
		}
		pair := [4]uint64{uint64(from), uint64(to), uint64(r.RPS*60 + 0.5), failed}
		// Istio's clients have an edge of their own, which is sorted next to their cluster's.
		if last := len(out.Pairs) - 1; last >= 0 && slices.Equal(out.Pairs[last][:2], pair[:2]) {
			pair[2], pair[3] = pair[2]+out.Pairs[last][2], max(failed, out.Pairs[last][3])
			out.Pairs = out.Pairs[:last]
		}
		out.Pairs = append(out.Pairs, pair)
	}
	return out
}
