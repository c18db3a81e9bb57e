// Package metrics adds up what a proxy's Envoy counts about calls. Envoy says every few seconds what has moved, as
// OpenTelemetry's deltas (read.go). Who looks at the proxy gets totals (totals.go), as Prometheus reads them (page.go); the
// control plane is told what it does not know yet (queue.go), in few bytes (report.go).
//
// It is pure: proxy/telemetry has the sockets and the clock. Everything is bounded: what comes from Envoy has labels that callers
// in other clusters can vary.
package metrics

import (
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// MaxSeries is how many series of each side of calls are kept, about as many as Envoy has at a time: callers from everywhere never
// displace what the own application calls. One takes some 1.5 kB.
const MaxSeries = 4096

// Moved is what has been counted under one series since some moment.
type Moved struct {
	traffic.Series
	traffic.Counts
}

// calls is how many requests and connections are in c, for who must say what got lost.
func calls(c *traffic.Counts) uint64 { return c.Requests + c.Opened }

// Self is what a proxy's own workload is called: id is of its certificate, party what the control plane has said. One of an earlier
// release says nothing; the workload is then called as the instance is.
func Self(id mesh.SPIFFEID, party, instance string) traffic.Party {
	p, err := traffic.ParseParty(party)
	if err != nil {
		cluster, _, _ := strings.Cut(string(id.TrustDomain), ".")
		namespace, _, _ := id.Workload()
		p = traffic.Of(mesh.ClusterName(cluster), &mesh.Workload{Name: mesh.WorkloadName{Namespace: namespace, Name: instance}})
	}
	p.Principal = strings.TrimPrefix(id.String(), "spiffe://")
	return p
}
