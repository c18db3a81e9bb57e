package view

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
)

// denials counts the calls that the mesh itself denied. They are not errors.
type denials struct {
	Denied      uint64 `json:"denied,omitempty"` // by a security policy or by the export
	RateLimited uint64 `json:"rateLimited,omitempty"`
	MTLSFailed  uint64 `json:"mtlsFailed,omitempty"`
}

func (d *denials) deny(more *adminpb.Denials) {
	d.Denied += more.GetDenied()
	d.RateLimited += more.GetRateLimited()
	d.MTLSFailed += more.GetMtlsFailed()
}

// denialCause is one client's calls to a service that were denied for one reason.
type denialCause struct {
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
func causesOf(namespace, name string, edges *adminpb.EdgesResponse) []denialCause {
	out, places := []denialCause{}, map[denialCause]int{}
	for _, e := range edges.GetEdges() {
		if e.GetServiceNamespace() != namespace || e.GetService() != name {
			continue
		}
		for _, c := range e.GetDenials().GetCauses() {
			from := c.GetSource()
			key := denialCause{
				Cluster: from.GetCluster(), Namespace: from.GetNamespace(), Workload: from.GetWorkload(), Principal: from.GetPrincipal(),
				At: e.GetDestination().GetCluster(), Reason: c.GetReason(), Policy: c.GetPolicy(),
			}
			if _, known := places[key]; !known {
				places[key], out = len(out), append(out, key)
			}
			out[places[key]].Count += c.GetNumber()
		}
	}
	slices.SortStableFunc(out, func(a, b denialCause) int { return cmp.Compare(b.Count, a.Count) })
	return out
}
