package view

import (
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
)

// Detail is one service with those who call it.
type Detail struct {
	Service
	Callers []Caller `json:"callers"`
	Causes  []Denial `json:"denials"`
	// DryRun are the calls that a dry-run policy would have denied.
	DryRun []Denial `json:"dryRunDenials"`
	diagnosis
}

// Caller is one workload that calls it, or all that is known of one.
type Caller struct {
	Cluster   string `json:"cluster"` // empty: a caller without an identity
	Namespace string `json:"namespace"`
	Workload  string `json:"workload"`
	Principal string `json:"principal"`
	To        string `json:"to"`       // the cluster that answered; empty: nobody was found
	Server    string `json:"server"`   // the workload that answered; empty: not known
	Protocol  string `json:"protocol"` // http, grpc, tcp
	MTLS      *bool  `json:"mtls"`
	// What the caller's proxy has counted, and what the server's.
	Attempts *uint64 `json:"attempts"`
	Received *uint64 `json:"received"`
	Lost     *uint64 `json:"lost"`
	Health   Health  `json:"health"`
	Calls
}

// DetailOf is nil if there is no such service. Events are those of that name.
func DetailOf(all Services, namespace, name string, edges *adminpb.EdgesResponse, events []*adminpb.Event) *Detail {
	for _, s := range all.Items {
		if s.Namespace == namespace && s.Name == name {
			s.Places = slices.Clone(s.Places)
			for i := range s.Places {
				if p := &s.Places[i]; p.Healthy != nil && *p.Healthy == 0 {
					p.DownSince = downSince(events, "Service "+namespace+"/"+name, p.Cluster)
				}
			}
			callers := callersOf(namespace, name, edges)
			for i := range callers {
				if c := &callers[i]; silent(s.Places, c.To) {
					c.Health = worst(c.Health, Stale)
					c.forget()
				}
			}
			return &Detail{
				Service: s, Callers: callers, Causes: causesOf(namespace, name, edges, (*adminpb.Denials).GetCauses),
				DryRun: causesOf(namespace, name, edges, (*adminpb.Denials).GetDryRun),
			}
		}
	}
	return nil
}

// downSince is when the last instance of a service in a cluster has gone; nil: that is too long ago to be known, or there never was one.
func downSince(events []*adminpb.Event, service, cluster string) (at *time.Time) {
	for _, e := range events { // the oldest first
		if e.GetObject() != service || e.GetCluster() != cluster {
			continue
		}
		switch e.GetReason() {
		case "NoEndpoints":
			at = new(time.UnixMilli(e.GetLastUnixMs()).UTC())
		case "HasEndpoints":
			at = nil
		}
	}
	return at
}

func callersOf(namespace, name string, edges *adminpb.EdgesResponse) []Caller {
	out := []Caller{}
	for _, e := range edges.GetEdges() {
		if e.GetServiceNamespace() != namespace || e.GetService() != name {
			continue // the workload of that name, which calls others
		}
		from, to := e.GetSource(), e.GetDestination()
		c := Caller{
			Cluster: from.GetCluster(), Namespace: from.GetNamespace(), Workload: from.GetWorkload(), Principal: from.GetPrincipal(),
			To: to.GetCluster(), Server: to.GetWorkload(), Protocol: e.GetProtocol(), MTLS: e.Mtls, Lost: e.Lost,
		}
		if e.GetCallers() != nil {
			c.Attempts = new(e.GetCallers().GetAttempts())
		}
		if e.GetServers() != nil {
			c.Received = new(e.GetServers().GetNumber())
		}
		calls := adminjson.CallsOfEdge(e)
		c.Calls, c.Health = shown(&calls), Health(calls.State())
		out = append(out, c)
	}
	return out
}
