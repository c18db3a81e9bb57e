package mesh

import (
	"net/netip"
	"slices"
)

// Backends are who stands behind a service of this cluster, worked out once, when the service or one of its workloads
// changes.
type Backends struct {
	Service ServiceName
	// Instances are the workloads that the selector picks, or those that are told, by name, ready or not.
	Instances []*Workload
	// Accounts are the service accounts of Instances, as "<namespace>/<account>", sorted and without repetition.
	Accounts []string
	// Bare says that some of Instances have no sidecar.
	Bare bool
	// Slots are those of an exported service that have a pod, by index; nil while it is not exported.
	Slots []SlotPods
	// Served says that the service has had an endpoint since it was exported (ExportedService.Served).
	Served bool
	// Edge is set if the service is exported and a ready edge proxy serves its instances without a sidecar.
	Edge bool
	// Bridged are the Instances of an exported service that other clusters reach through Istio's east-west gateway.
	Bridged map[WorkloadName]bool `json:"-"`
	// Pods are the records of an exported headless Service, by hostname. OmittedPods counts those beyond [MaxPodRecords].
	Pods        []PodRecord
	OmittedPods int
	// Foreign are the addresses of Instances that an exported service may not export, with the objects that own them.
	Foreign map[netip.Addr]ObjectName `json:",omitempty"`
}

// Callable are the instances that other clusters may call: those for which a sidecar or the edge proxy terminates mTLS,
// and whose address is not in Foreign.
func (b *Backends) Callable() []*Workload {
	if (!b.Bare || b.Edge) && len(b.Foreign) == 0 {
		return b.Instances
	}
	return slices.DeleteFunc(slices.Clone(b.Instances), func(w *Workload) bool {
		_, foreign := b.Foreign[w.Address]
		return foreign || w.Bare && !b.Edge && !b.Bridged[w.Name]
	})
}

// Placement is which pods are behind which slot of a service, as it is written down before it is published.
type Placement struct {
	// Slots by index, those without pods too: they remember the generation of their index. Only Index, Generation,
	// Pods and Claim are kept; the rest follows from the pods.
	Slots []SlotPods
	// Served is Backends.Served.
	Served bool
}

// Serving are the services that a workload stands behind, by name.
type Serving struct{ Services []*Service }

// Listed is one endpoint of a service whose endpoints are told.
type Listed struct {
	// Workload is whose it is; without a name it is nobody's that is known here.
	Workload WorkloadName
	Address  netip.Addr
	// Ports are where it serves those of the service, by their names. Endpoints may share it.
	Ports map[string]uint32
	Zone  string
	Ready bool
	// Unready is set if Ready is true only because the Service has publishNotReadyAddresses.
	Unready bool `json:",omitempty"`
	// Terminating is set for an endpoint that is shutting down but still serves.
	Terminating bool
	// Hostname and Node are those of the EndpointSlice, or empty.
	Hostname, Node string
}
