// Package telemetry receives metrics, spans and access log entries from Envoy. It writes access logs, serves Prometheus, and
// forwards metrics, spans and tapped requests to the control plane.
package telemetry

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	dto "github.com/prometheus/client_model/go"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
	"isthmus.dev/isthmus/xds"
)

// Config configures a Pipeline.
type Config struct {
	Instance string
	Party    func() traffic.Party // identifies the proxy's workload
	Runtime  *envoy.Runtime       // turns on Envoy's access loggers and tracing
	Log      *slog.Logger
}

// Pipeline does what the control plane says of how calls are counted, logged and traced (workloadpb.Telemetry). Listeners have no part in
// it: keys of Envoy's runtime wake what is in them, and the rest is done here. So it can be changed while connections go on.
type Pipeline struct {
	cfg       Config
	collector *Collector
	signals   Signals
	entries   *entries
	logs      atomic.Pointer[[]*sideLog]
	changed   bell.Bell // rung when logs are others
	lines     lineCounts

	version string // of what is in use; owned by the caller of Apply
}

// lineCounts are lines of all logs, those that are closed among them.
type lineCounts struct{ written, lost atomic.Uint64 }

// sideLog is an access log of the calls at one or both sides.
type sideLog struct {
	*AccessLog
	said  string // what it was made of
	sides [2]bool
}

// logKeys owns this pipeline's keys of Envoy's runtime.
const logKeys = "access logs"

// New returns a Pipeline that writes no access logs until Apply configures some.
func New(cfg Config) *Pipeline {
	return &Pipeline{
		cfg: cfg, collector: NewCollector(cfg.Party, loglevel.Of(cfg.Log, "agent_metrics")), entries: newEntries(cfg.Party, loglevel.Of(cfg.Log, "agent_calls")),
	}
}

// Register adds the services to which Envoy sends telemetry. The access log service also carries logs that are not
// telemetry, which it passes to others by their names.
func (t *Pipeline) Register(server *grpc.Server, others map[string]func(*accesslogv3.StreamAccessLogsMessage)) {
	accesslogv3.RegisterAccessLogServiceServer(server, &accessLogs{others: others, calls: t.entries, bytes: t.collector})
	collectorpb.RegisterMetricsServiceServer(server, t.collector)
	t.signals.Register(server)
}

// SendMetrics streams metrics to the control plane until the stream ends.
func (t *Pipeline) SendMetrics(ctx context.Context, conn *grpc.ClientConn) error {
	return t.collector.Report(ctx, workloadrpc.NewTrafficClient(conn))
}

// SendSignals sends spans and log records to the control plane until a request fails.
func (t *Pipeline) SendSignals(ctx context.Context, conn *grpc.ClientConn) error {
	return t.signals.Tell(ctx, workloadrpc.NewSignalsClient(conn))
}

// Settle waits briefly for the control plane to acknowledge the metrics that Envoy just flushed.
func (t *Pipeline) Settle(ctx context.Context) { t.collector.Settle(ctx) }

// Received returns the series of the calls that the proxy has received since the agent started.
func (t *Pipeline) Received() []traffic.Recent {
	t.collector.mu.Lock()
	defer t.collector.mu.Unlock()
	return t.collector.totals.Received(time.Now(), t.collector.overrides)
}

// Interrupt counts the open TCP connections as cut, because Envoy is about to stop.
func (t *Pipeline) Interrupt() { t.collector.Interrupt() }

// Subscribe returns a reader of access log entries that buffers up to size of them.
func (t *Pipeline) Subscribe(size int) *Reader { return t.entries.subscribe(size) }

// Apply does what a configuration says from now on.
func (t *Pipeline) Apply(state xds.State) {
	version := state.Version(xds.TelemetryType)
	if version == t.version {
		return
	}
	t.version = version
	said := &workloadpb.Telemetry{}
	for r := range state.All(xds.TelemetryType) {
		if err := r.Body.UnmarshalTo(said); err != nil {
			t.cfg.Log.Warn("cannot read the telemetry configuration, keeping the previous one", "err", err)
			return
		}
	}
	sides := [2]*workloadpb.TelemetrySide{traffic.Source: said.GetCaller(), traffic.Destination: said.GetServer()}
	overrides := overridesOf(sides)
	t.collector.Override(overrides)
	t.collector.NameDenials(said)
	t.signals.Change(spansOf(sides))
	logs, keys := t.logsOf(sides)
	maps.Copy(keys, unusedMeasures(overrides))
	if said.Sampling != nil {
		keys[envoy.SamplingKey] = said.GetSampling()
	}
	t.logs.Store(&logs)
	t.changed.Ring()
	t.cfg.Runtime.Set(logKeys, keys)
}

func overridesOf(sides [2]*workloadpb.TelemetrySide) (out metrics.Overrides) {
	for i, side := range sides {
		for _, m := range side.GetMetrics() {
			if out[i] == nil {
				out[i] = map[string]metrics.Override{}
			}
			out[i][m.GetMetric()] = metrics.Override{Off: m.GetOff(), Without: m.GetWithout()}
		}
	}
	return out
}

// unusedMeasures returns the runtime keys that stop Envoy from recording what no enabled metric needs.
func unusedMeasures(overrides metrics.Overrides) envoy.Switches {
	keys := envoy.Switches{}
	for i, side := range overrides {
		if side[traffic.MetricRequests].Off && side[traffic.MetricDuration].Off {
			keys[traffic.RecordKey(traffic.Reporter(i), traffic.Requests)] = 0
		}
		if side[traffic.MetricAttempts].Off && traffic.Reporter(i) == traffic.Source {
			keys[traffic.RecordKey(traffic.Source, traffic.Attempts)] = 0
		}
	}
	return keys
}

// logsOf are the logs to write, and the keys by which Envoy tells what they need, and little more. The same log at both sides is one.
func (t *Pipeline) logsOf(sides [2]*workloadpb.TelemetrySide) (logs []*sideLog, keys envoy.Switches) {
	keys = envoy.Switches{}
	for i, side := range sides {
		wake := traffic.WakeAt[i]
		for _, said := range side.GetLogs() {
			text, err := proto.MarshalOptions{Deterministic: true}.Marshal(said)
			at := slices.IndexFunc(logs, func(l *sideLog) bool { return l.said == string(text) })
			if at < 0 && err == nil {
				var l *AccessLog
				if l, err = NewAccessLog(said); err == nil {
					at, logs = len(logs), append(logs, &sideLog{AccessLog: l, said: string(text)})
				}
			}
			if err != nil {
				t.cfg.Log.Warn("ignoring an invalid access log configuration", "file", said.GetFile(), "err", err)
				continue
			}
			logs[at].sides[i] = true
			status, ms := said.GetOnly().GetStatus(), said.GetOnly().GetMilliseconds()
			if status == 0 && ms == 0 {
				keys[wake.Share] = traffic.WholeShare
			}
			for key, least := range map[string]uint32{wake.Status: status, wake.Milliseconds: min(ms, longMilliseconds)} {
				if least > 0 {
					keys[key] = min(least, cmp.Or(keys[key], least))
				}
			}
		}
	}
	return logs, keys
}

// Run writes the logs until ctx ends. What a log had before it was changed, is written yet.
func (t *Pipeline) Run(ctx context.Context) error {
	open := map[string]*logWriter{}
	defer func() {
		for _, w := range open {
			w.close()
		}
	}()
	for range t.changed.Watch(ctx) {
		logs := t.logs.Load()
		if logs == nil {
			continue
		}
		next := map[string]*logWriter{}
		for _, l := range *logs {
			name := l.said
			if w := open[name]; w != nil && w.sides == l.sides {
				next[name] = w
				delete(open, name)
				continue
			}
			next[name] = t.open(l)
		}
		for _, w := range open {
			w.close()
		}
		open = next
	}
	return ctx.Err()
}

// Families returns the traffic metrics and the Pipeline's own.
func (t *Pipeline) Families() []*dto.MetricFamily {
	return append(slices.Concat(t.collector.Families(), t.signals.Families()),
		metrics.Counter("isthmus_agent_access_log_lines_total", "Access log lines written.", float64(t.lines.written.Load())),
		metrics.Counter("isthmus_agent_access_log_lost_total", "Access log lines dropped because the disk was full or the reader was too slow.", float64(t.lines.lost.Load())),
	)
}

// longMilliseconds is the age from which Envoy must report a stream. One filter selects both slow requests and long streams.
const longMilliseconds = uint32(traffic.LongConnection / time.Millisecond)
