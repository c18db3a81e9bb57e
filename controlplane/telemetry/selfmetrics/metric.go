// Package selfmetrics says in Prometheus' form what a control plane knows of itself: how far its proxies are, who of the federation
// answers, what of the trust ends when.
//
// Most of it is read when somebody asks: [Facts] in, samples out (families.go). Only what leaves no trace, as a push does, is
// counted where it happens (xds.go).
package selfmetrics

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/rotation"
)

// Facts are what a control plane knows at one moment. A time that is zero is not known: it has no sample.
type Facts struct {
	Now      time.Time
	Build    version.Info
	Snapshot *world.Snapshot // never nil
	Findings []mesh.Finding
	Proxies  []Proxy
	// Members are the other clusters of the federation.
	Members []Member
	// Pulses are how clusters say that they are, this one among them.
	Pulses map[mesh.ClusterName]*observe.Pulse
	// Document is the federation's; nil while this cluster is in none.
	Document *document.Sealed
	// Followed is how far proxies are with the document's roots.
	Followed rotation.Proxies
	// IntermediateEnds is when the certificate ends by which this cluster signs.
	IntermediateEnds time.Time
	// RotationDue is when the schedule replaces the active root CA; zero without a schedule.
	RotationDue time.Time
	// RecoveryUnsaved is set on the authority cluster while the recovery file needs to be saved.
	RecoveryUnsaved bool
	// IntermediateIssued is when that certificate was last renewed.
	IntermediateIssued time.Time
	// Series and Bytes are what the counts of calls take.
	Series, Bytes int
	// Lost is how much proxies had no room for until they could tell it.
	Lost uint64
	// Traces are those that are kept, TraceBytes what they take.
	Traces, TraceBytes int
	// Exported are spans and log records that a collector has taken, NotExported those that it has not.
	Exported, NotExported uint64
	// Limits are the readings of what expires or fills.
	Limits []limits.Reading
}

// Proxy is one that is connected.
type Proxy struct {
	Kind   mesh.ProxyKind
	Synced bool // it has acknowledged everything
	// CertificateEnds is when the newest of its certificates ends.
	CertificateEnds time.Time
}

// Member is another cluster, as this one sees it.
type Member struct {
	Name mesh.ClusterName
	Up   bool
	// Heard is when it was last found alive, by whatever way; CatalogueHeard when anything last came over its catalogue's stream.
	Heard, CatalogueHeard time.Time
	RoundTrip             time.Duration // 0: not known
	// Ahead is how far its clock is ahead of this one's; 0: not known.
	Ahead time.Duration
	// Told is when it last told of the calls to it, Rest how many services it had no room for then, and Dropped how much of what
	// it told could not be right.
	Told    time.Time
	Rest    int
	Dropped uint64
}

// New gives all metrics. Facts is called each time that somebody asks; counted are those that are counted meanwhile.
//
// Every series says which cluster it is of, as those of calls do, so that several clusters fit into one dashboard: this one, but where
// another has told. One that is in no federation has no name.
func New(cluster func() mesh.ClusterName, facts func() *Facts, counted ...prometheus.Collector) prometheus.Gatherer {
	return OfCluster(cluster, append(counted, asked(facts))...)
}

// OfCluster gathers collectors with the cluster label, as [New] does. It is for a replica that does not lead, and so has no Facts.
func OfCluster(cluster func() mesh.ClusterName, counted ...prometheus.Collector) prometheus.Gatherer {
	registry := prometheus.NewRegistry()
	registry.MustRegister(counted...)
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := registry.Gather()
		if name := string(cluster()); name != "" {
			label(families, &dto.LabelPair{Name: new("cluster"), Value: &name})
		}
		return families, err
	})
}

// label adds a label to every series that has none of its name.
func label(families []*dto.MetricFamily, l *dto.LabelPair) {
	for _, family := range families {
		for _, m := range family.Metric {
			at, told := slices.BinarySearchFunc(m.Label, l, func(a, b *dto.LabelPair) int { return cmp.Compare(a.GetName(), b.GetName()) })
			if told {
				continue
			}
			m.Label = slices.Insert(slices.Clone(m.Label), at, l) // the list that is there belongs to the counter
		}
	}
}
