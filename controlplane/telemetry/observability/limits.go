package observability

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/ca"
)

// Limits returns the readings of the mesh state, the proxies' certificates and the metrics store.
func (c *Cluster) Limits() []limits.Reading {
	readings := slices.Concat(checks.LimitsOfSnapshot(c.State.Snapshot()), c.Proxies.Ledger.Limits(), c.Telemetry.Metrics.Limits())
	issuer := c.Membership.Issuer()
	if issuer == nil {
		return readings
	}
	for _, p := range c.Proxies.Proxies() {
		namespace, instance, _ := strings.Cut(p.GetInstance(), "/")
		end := c.Proxies.Ledger.End(mesh.ProxyID{Kind: mesh.ProxyKind(p.GetKind()), Namespace: namespace, Instance: instance})
		// A certificate that ends with the intermediate CA has that as its cause.
		if p.GetConnected() && !end.IsZero() && end.Before(issuer.Certificate.NotAfter) {
			readings = append(readings, limits.ProxyCertificate.Until(p.GetInstance(), end.Add(-ca.WorkloadLeafLife), end))
		}
	}
	return readings
}
