package mesh

import "iter"

// Import is one service of the clusterset as this cluster sees it: what every cluster that exports it to this one says,
// merged once, so that clusters, endpoints, names and lists never disagree.
type Import struct {
	Service ServiceName
	// Ports by number: the owner's, then those that only others have. Where exporters disagree, the owner's protocol
	// counts (KEP-1645, "Constraints and conflict resolution").
	Ports []Port
	// Exporters are in document order, this cluster among them if it is one.
	Exporters []Exporter
	// Owner decides about routes and protocols: the first in document order that says that the service has ever had
	// endpoints there, or the first of all.
	Owner ClusterName
	// Conflicts are the ports that an exporter has and gets no requests for.
	Conflicts []Conflict
	// Resolution is what the ServiceImport specifies.
	Resolution ImportSpec
}

// Exporter is one cluster's part of an import; exactly one of Local and Remote is set.
type Exporter struct {
	Cluster ClusterName
	Region  string
	Local   *Service
	Remote  *ExportedService
	// Ports are the numbers of the import's ports that this exporter serves.
	Ports []uint32
	// Lost is set if the exporter's endpoints are used only when no others respond. By default that is when neither its
	// control plane nor its gateway responds; MeshSettings can select another policy.
	Lost bool
	// Withdrawn is set if MeshSettings removes the endpoints of the lost exporter. Its ports and rules still apply.
	Withdrawn bool
	// Drained is set while the cluster or its export is drained. Its endpoints rank after all others, but before those of lost exporters.
	Drained bool `json:",omitempty"`
	// LatencyBand orders other regions by round trip, lower first. 0 means not measured, and ranks after the others.
	LatencyBand uint8 `json:",omitempty"`
	// Admission is that of [ExportedService], for this cluster's export too.
	Admission []byte `json:",omitempty"`
}

// Conflict is a port of which a cluster and the owner say different protocols.
type Conflict struct {
	Cluster       ClusterName
	Port          uint32
	Protocol      Protocol // what Cluster says
	OwnerProtocol Protocol
}

// Exporter gives the part of a cluster; nil if it is not an exporter.
func (i *Import) Exporter(c ClusterName) *Exporter {
	for k := range i.Exporters {
		if i.Exporters[k].Cluster == c {
			return &i.Exporters[k]
		}
	}
	return nil
}

// RemotePods yields the names of a headless import's pods in other clusters, with their clusters. Each needs a VIP, because pod
// networks may overlap. i may be nil.
func (i *Import) RemotePods() iter.Seq2[Host, ClusterName] {
	return func(yield func(Host, ClusterName) bool) {
		if i == nil || !i.Resolution.Headless {
			return
		}
		for _, e := range i.Exporters {
			for k := 0; e.Remote != nil && k < len(e.Remote.Pods); k++ {
				if !yield(i.Service.PodHost(e.Cluster, e.Remote.Pods[k].Hostname), e.Cluster) {
					return
				}
			}
		}
	}
}
