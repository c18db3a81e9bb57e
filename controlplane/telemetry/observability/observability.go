// Package observability stores a cluster's metrics, traces and events, and serves them through the Prometheus and Jaeger APIs.
package observability

import (
	"context"
	"log/slog"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/otlp"
	"isthmus.dev/isthmus/controlplane/telemetry/promapi"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/telemetry/tap"
	"isthmus.dev/isthmus/controlplane/telemetry/trace"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/observe/stream"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Config of a Telemetry.
type Config struct {
	// Name returns this cluster's name; "" while it is in no federation.
	Name func() mesh.ClusterName
	// Tap is nil if tap is disabled.
	Tap        *tap.Hub
	Prometheus promapi.OlderConfig
	// OTLP without an endpoint exports nothing.
	OTLP otlp.Config
	Log  *slog.Logger
}

// Telemetry stores the metrics and traces that proxies and other clusters report.
type Telemetry struct {
	Metrics *telemetry.Store
	Traces  *trace.Store
	// Failures are the causes that other clusters report.
	Failures stat.DiagnosisReports
	// Tap shows single requests; nil: it is disabled.
	Tap *tap.Hub
	// Collector exports spans and logs; nil: there is no OTLP endpoint.
	Collector *otlp.Sender

	config Config
	older  *promapi.Older // answers queries beyond the store's retention; nil: none
}

// New returns empty stores.
func New(c Config) (t *Telemetry, err error) {
	t = &Telemetry{Metrics: telemetry.New(c.Name), Traces: trace.New(), Tap: c.Tap, config: c}
	if t.older, err = promapi.NewOlder(c.Prometheus); err == nil && c.OTLP.Endpoint != "" {
		t.Collector, err = otlp.New(c.OTLP, c.Log)
	}
	return t, err
}

// Run exports to the collector, if there is one, until ctx ends.
func (t *Telemetry) Run(ctx context.Context) error {
	if t.Collector == nil {
		return nil
	}
	return t.Collector.Run(ctx)
}

// AddRemote takes what another cluster says of the calls to it.
func (t *Telemetry) AddRemote(from mesh.ClusterName, told observe.Reading) {
	t.Failures.Set(from, told.At, told.Failures)
	open := telemetry.OpenCounts{}
	for i := range told.Rows {
		if row := &told.Rows[i]; row.Open > 0 {
			open[row.Series] += row.Open
		}
	}
	t.Metrics.SetOpen(told.At, telemetry.OpenReport{Cluster: from, TTL: 3 * min(max(told.Period, observe.Shortest), observe.Longest), Open: open})
	t.Metrics.AddAll(told.At, from, func(yield func(traffic.Series, traffic.Counts) bool) {
		for _, row := range told.Rows {
			if !yield(row.Series, row.Counts) {
				return
			}
		}
	})
}

// AddSpans takes the spans of a proxy whose workload is self.
func (t *Telemetry) AddSpans(self traffic.Party, spans []traffic.Span) {
	t.Traces.Add(self.Cluster, spans)
	if t.Collector != nil {
		t.Collector.Spans(self, spans)
	}
}

// AddLogs takes the log records of a proxy whose workload is self.
func (t *Telemetry) AddLogs(self traffic.Party, data []byte) error {
	if t.Collector == nil {
		return nil
	}
	return t.Collector.Logs(self, data)
}

// LocalTap is how other clusters see single calls of this one; nil: it is not allowed.
func (t *Telemetry) LocalTap() func(context.Context, *tappb.Filter, uint32, func(*tappb.Told) error) error {
	if t.Tap == nil {
		return nil
	}
	return t.Tap.Watch
}

// MeshTap is how people see those of all clusters; nil: it is not allowed.
func (t *Telemetry) MeshTap(federation Federation) tap.Source {
	if t.Tap == nil {
		return nil
	}
	others := func() (names []mesh.ClusterName) {
		for _, m := range federation.Verdicts() {
			names = append(names, m.Name)
		}
		return names
	}
	return func(ctx context.Context, filter *tappb.Filter, most uint32, take func(*adminpb.TapResponse) error) error {
		return t.Tap.WatchAll(ctx, tap.Mesh{Self: t.config.Name, Others: others, Connection: federation.Connection}, filter, most, take)
	}
}

// Queries answer in PromQL, by what is counted and by who knows older times.
func (t *Telemetry) Queries() *telemetry.Queries {
	q := telemetry.NewQueries(t.Metrics, loglevel.Of(t.config.Log, "telemetry"))
	if t.older != nil {
		q.Older = t.older
	}
	return q
}

// Federation is what this package needs to know about the other clusters. federation.Core implements it.
type Federation interface {
	Verdicts() []federation.Verdict
	Scraped()
	Telling() map[mesh.ClusterName]stream.Status
	Reports() map[mesh.ClusterName]streams.Reported
	LeftOut() map[mesh.ClusterName][]mesh.Finding
	Watch(ctx context.Context) <-chan struct{}
	Connection(member mesh.ClusterName) grpc.ClientConnInterface
	Trace(ctx context.Context, id traffic.TraceID, in []mesh.ClusterName) (parts map[mesh.ClusterName]federation.TracePart, missing []mesh.ClusterName)
}
