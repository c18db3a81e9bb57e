package mesh

import "fmt"

// ProxyKind is the role of a proxy.
type ProxyKind string

// The roles.
const (
	Sidecar ProxyKind = "sidecar"
	// EastWest is a gateway between clusters.
	EastWest ProxyKind = "gateway"
	// Ingress is a gateway for callers that are in no cluster.
	Ingress ProxyKind = "ingress"
	// Edge carries traffic between clusters for pods without a sidecar.
	Edge ProxyKind = "edge"
)

// InboundListener is the name of the listener by which others reach a sidecar's workload. The bootstrap bounds the
// connections of the listener of that name, the control plane sends it.
const InboundListener = "inbound"

// Validate says why k is no role.
func (k ProxyKind) Validate() error {
	if k != Sidecar && k != EastWest && k != Ingress && k != Edge {
		return fmt.Errorf("unknown proxy role %q: expected %s, %s, %s or %s", string(k), Sidecar, EastWest, Ingress, Edge)
	}
	return nil
}

// ProxyID names one proxy and its role, as its certificate has them. No two proxies of a cluster share one.
type ProxyID struct {
	Kind                ProxyKind
	Namespace, Instance string
}

func (p ProxyID) String() string { return string(p.Kind) + " " + p.Namespace + "/" + p.Instance }

// Validate says why p cannot be a proxy. The mesh's own namespace is for gateways, and east-west gateways are in no other: who may
// register a workload must not be able to take their identity. An ingress gateway elsewhere has only its namespace's identity.
func (p ProxyID) Validate() error {
	if err := p.Kind.Validate(); err != nil {
		return err
	}
	switch {
	case !isPodName(p.Instance):
		return fmt.Errorf("instance %q is not a DNS-1123 subdomain (a-z, 0-9, '-' and '.')", p.Instance)
	case !IsLabel(p.Namespace):
		return fmt.Errorf("namespace %q is not a DNS-1123 label (a-z, 0-9 and '-')", p.Namespace)
	case p.Kind == Edge && p.Namespace != SystemNamespace:
		return fmt.Errorf("%s: edge proxies must run in namespace %s", p, SystemNamespace)
	case p.Kind != Ingress && (p.Kind == Sidecar) == (p.Namespace == SystemNamespace):
		return fmt.Errorf("%s: east-west gateways must run in namespace %s, and sidecars must not", p, SystemNamespace)
	}
	return nil
}

// Workload is the name of the workload that a sidecar stands beside.
func (p ProxyID) Workload() WorkloadName {
	return WorkloadName{Namespace: p.Namespace, Name: p.Instance}
}

// Standing is how a proxy stands with its control plane: only what changes rarely, so that following it costs little.
type Standing struct {
	Connected bool
	// Refused is what the proxy said when it refused configuration; "" once it has accepted everything.
	Refused string
	// Draining is set if the proxy has announced a graceful shutdown.
	Draining bool
}
