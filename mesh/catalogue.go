package mesh

// Catalogue is what one cluster exports, as a receiver has verified it. It is
// O(services): slots and pod records are limited per service.
type Catalogue struct {
	Cluster ClusterName
	Version CatalogueVersion
	// Services by name.
	Services map[ServiceName]*ExportedService
	// Stale is set when the exporter has not been heard of for longer than the
	// receiver's limit; what is then done is the import's choice.
	Stale bool
	// Reachable is false while the exporter's stream is down.
	Reachable bool
	// ReceivedUnixMs is when the receiver last heard of the exporter, by its own clock.
	ReceivedUnixMs int64
	// Lost is set from a failure of the exporter's stream until the stream is up again. Unlike !Reachable it is false
	// before the first attempt, so a restart of the receiver moves no traffic.
	Lost bool
	// GatewayUp is set while the exporter is Lost but its east-west gateway responds, so only its control plane is down.
	GatewayUp bool `json:",omitempty"`
	// Drained is set while the exporter's operator has drained it.
	Drained bool `json:",omitempty"`
	// until: 10, because a follower of 0.8.0 takes a catalogue without StandIns for one of 0.4.0
	StandIns bool `json:",omitempty"`
	// LatencyBand is that of [Exporter], as the receiver has measured it.
	LatencyBand uint8 `json:",omitempty"`
}

// CatalogueVersion orders catalogues of one cluster: Incarnation from the
// federation document, then Revision of the writer's election, then Sequence.
type CatalogueVersion struct {
	Incarnation, Revision, Sequence uint64
}

// Compare is -1, 0 or 1.
func (v CatalogueVersion) Compare(w CatalogueVersion) int {
	for _, p := range [][2]uint64{{v.Incarnation, w.Incarnation}, {v.Revision, w.Revision}, {v.Sequence, w.Sequence}} {
		if p[0] != p[1] {
			if p[0] < p[1] {
				return -1
			}
			return 1
		}
	}
	return 0
}

// ExportedService is one service of a catalogue.
type ExportedService struct {
	Name  ServiceName
	Ports []Port // TargetPort is the exporter's affair and 0 here
	// Identities are the service accounts that serve it, as
	// "<namespace>/<account>", sorted: the SANs a client expects.
	Identities []string
	Slots      []Slot
	// To is Export.To: the clusters that may call.
	To []ClusterName
	// Served says that the service has had an endpoint since it was exported: set once by the exporter, cleared only
	// by unexport. It is neither a count nor health, so it never flips.
	Served bool
	// Reduced says that the exporter announces one slot a port and subset only, because its services multiply to more
	// than one exporter may have (see federation/catalog.Products).
	Reduced bool
	// Draining is set while the exporter's last east-west gateway shuts down, or the cluster is drained. Importers
	// prefer any other exporter.
	Draining bool
	// Drained is that of the exporter's [Export].
	Drained bool `json:",omitempty"`
	// VirtualServices and DestinationRules are the producer's routes (JSON of
	// the whole objects), not yet parsed or restricted.
	VirtualServices  [][]byte
	DestinationRules [][]byte
	// Producer is made from the two by the importer before the catalogue is
	// published in a snapshot; nil means that the export carries no rules.
	Producer Producer
	// Traits are nil unless the exporter is a Kubernetes cluster whose release sends them.
	Traits *Traits
	// Pods are those of a headless Service, by hostname.
	Pods    []PodRecord
	Clients Clients
	// Admission is an opaque summary of the service's AuthorizationPolicies. It is nil if there are none.
	Admission []byte `json:",omitempty"`
}

// Producer is what an importer made of the rules that came along with an export. Package rule has the one
// implementation: this package knows no Envoy.
type Producer interface {
	// Subsets that the rules make, by name.
	Subsets() []Subset
	// Findings name what was left out, and why.
	Findings() []Finding
}

// Slot is one balanced share of a remote service: it has its own SNI and its
// own HTTP/2 connection, and stands for one pod, or for several beyond the cap.
type Slot struct {
	// Index is stable while the pods behind it live.
	Index uint32
	// Generation changes when the pods behind the index change, or when an east-west gateway drains: clients then
	// open a new connection and drain the old one.
	Generation uint32
	Zone       string
	// Labels are those subsets may select by.
	Labels map[string]string
	// Workload is what its pods have in common in all that is counted, by mesh/traffic's Party.Name. Empty: they are of several
	// workloads, or the exporter does not say it.
	Workload string
	// Healthy and Total count pods; Healthy is the slot's weight.
	Healthy, Total uint32
	// Failed counts the pods of which [Workload.Failed] is set. Exporters of earlier releases report none.
	Failed uint32 `json:",omitempty"`
	// Starting counts the pods that have not been ready yet. Exporters of 0.4.0 and earlier report none.
	Starting uint32 `json:",omitempty"`
	// Unready counts the Healthy pods that have [Workload.Unready]. Exporters of 0.5.0 and earlier report none.
	Unready uint32 `json:",omitempty"`
	// Down are the ports of the service, by number and sorted, on which no pod behind the slot answers though it is
	// healthy: clients of that port leave the slot out.
	Down []uint32
	// Edge is set if the exporter's edge proxy serves some of the pods.
	Edge bool `json:",omitempty"`
	// Parts are the healthy pods of a slot that has several pods, for consistent hashing. There are none if the exporter's
	// release is 0.3.0 or older, or if the service exceeds [MaxSlotParts].
	Parts []SlotPart `json:",omitempty"`
}

// SlotPart is one pod of a shared slot. The gateway serves it like a slot with this Index and Down.
type SlotPart struct {
	Index uint32
	Down  []uint32 `json:",omitempty"`
}

// MaxSlotParts limits the product of a service's ports and the pods in its shared slots. Each costs the exporter's gateways an
// Envoy cluster.
const MaxSlotParts = 4096

// SlotPods ties a slot of a local service to the workloads behind it.
type SlotPods struct {
	Slot Slot
	Pods []WorkloadName // sorted
	// Claim outlasts the pods. It is nil in a placement that 0.4.0 or earlier has stored.
	Claim *SlotClaim `json:",omitempty"`
}

// SlotClaim is what importers last learned about a slot. One with an outdated catalogue still expects such pods behind it.
type SlotClaim struct {
	Account string // "namespace/account"
	Bare    bool   `json:",omitempty"`
	// Labels are those of the slot, and [LabelZone] if a subset selects by it.
	Labels map[string]string `json:",omitempty"`
	// PodIndexes are the indexes of the slot's parts, by "namespace/pod". A pod that has left stays until another inherits its index.
	PodIndexes map[string]uint32 `json:",omitempty"`
	// Vacated orders the slots of a service by when they lost their last pod. It is 0 while the slot has pods.
	Vacated uint32 `json:",omitempty"`
}
