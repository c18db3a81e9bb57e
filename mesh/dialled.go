package mesh

import "net/netip"

// Dialled is where workloads with a sidecar are called by their own addresses, as those of headless services are: clients choose
// one, and the mesh leads them to that.
type Dialled struct{ Ports []DialledPort }

// DialledPort is a port at which instances of one workload serve a headless service. No address and port is in two of them.
type DialledPort struct {
	Service ServiceName
	Port    uint32 // of the service
	Target  uint32 // of the workloads, which is what clients call
	Account string // NAMESPACE/NAME
	// Workload is what calls are counted for, as of a [Slot].
	Workload string
	// IstioDomain is the trust domain of the instances if they have Istio's sidecar.
	IstioDomain TrustDomain `json:",omitempty"`
	// Addresses are those of the instances, sorted.
	Addresses []netip.Addr
}
