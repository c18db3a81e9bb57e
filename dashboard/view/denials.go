package view

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
)

// Denial is one client's calls to a service that were denied for one reason.
type Denial struct {
	Cluster   string `json:"cluster"` // empty: the client has no identity, or is hidden
	Namespace string `json:"namespace"`
	Workload  string `json:"workload"`
	Principal string `json:"principal"`
	At        string `json:"at"` // the cluster that denied them; empty: a gateway did
	Reason    string `json:"reason"`
	Policy    string `json:"policy"`
	Count     uint64 `json:"count"`
}

// causesOf returns the denials of a service, most frequent first. It adds up the service's workloads.
func causesOf(namespace, name string, edges *adminpb.EdgesResponse, list func(*adminpb.Denials) []*adminpb.Denial) []Denial {
	out, places := []Denial{}, map[Denial]int{}
	for _, e := range edges.GetEdges() {
		if e.GetServiceNamespace() != namespace || e.GetService() != name {
			continue
		}
		for _, c := range list(e.GetDenials()) {
			from := c.GetSource()
			key := Denial{
				Cluster: from.GetCluster(), Namespace: from.GetNamespace(), Workload: from.GetWorkload(), Principal: from.GetPrincipal(),
				At: e.GetDestination().GetCluster(), Reason: c.GetReason(), Policy: c.GetPolicy(),
			}
			if _, known := places[key]; !known {
				places[key], out = len(out), append(out, key)
			}
			out[places[key]].Count += c.GetNumber()
		}
	}
	slices.SortStableFunc(out, func(a, b Denial) int { return cmp.Compare(b.Count, a.Count) })
	return out
}
