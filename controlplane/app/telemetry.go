package app

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"

	adminpb "isthmus.dev/isthmus/api/admin"
	tappb "isthmus.dev/isthmus/api/tap"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/metric"
	"isthmus.dev/isthmus/controlplane/stat"
	"isthmus.dev/isthmus/controlplane/tap"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/intake"
	"isthmus.dev/isthmus/controlplane/telemetry/promapi"
	"isthmus.dev/isthmus/controlplane/trace/jaegerapi"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// metricsSocket is where whoever asks in PromQL is answered about the mesh's calls.
const metricsSocket = "metrics.sock"

// newTelemetry makes the store of what is counted about calls. A cluster that is in no federation has no name there.
func (cp *controlPlane) newTelemetry() *telemetry.Store {
	return telemetry.New(cp.name)
}

// name of this cluster; "" while it is in no federation.
func (cp *controlPlane) name() mesh.ClusterName {
	name, _ := cp.membership.Self()
	return name
}

// told takes what another cluster says of the calls to it.
func (cp *controlPlane) told(from mesh.ClusterName, told observe.Reading) {
	cp.telemetry.AddAll(told.At, from, func(yield func(traffic.Series, traffic.Counts) bool) {
		for _, row := range told.Rows {
			if !yield(row.Series, row.Counts) {
				return
			}
		}
	})
}

// showCalls is how other clusters see single calls of this one; nil: it is not allowed.
func (cp *controlPlane) showCalls() func(context.Context, *tappb.Filter, uint32, func(*tappb.Told) error) error {
	if cp.tap == nil {
		return nil
	}
	return cp.tap.Watch
}

// showAllCalls is how people see those of all clusters; nil: it is not allowed.
func (cp *controlPlane) showAllCalls() admin.Tap {
	if cp.tap == nil {
		return nil
	}
	others := func() (names []mesh.ClusterName) {
		for _, m := range cp.peers.Members() {
			names = append(names, m.Name)
		}
		return names
	}
	return func(ctx context.Context, filter *tappb.Filter, most uint32, take func(*adminpb.TapResponse) error) error {
		return cp.tap.WatchAll(ctx, tap.Mesh{Self: cp.name, Others: others, Connection: cp.peers.Connection}, filter, most, take)
	}
}

// listenMetrics opens the socket, or in a pod a port that can be forwarded.
func (w *workloads) listenMetrics(ctx context.Context) (net.Listener, error) {
	if w.config.Kubernetes != nil {
		return listenForwarded(kube.MetricsPort)
	}
	return admin.Listen(ctx, w.config.socket(metricsSocket))
}

// serveMetrics answers there until ctx ends.
func (w *workloads) serveMetrics(ctx context.Context) error {
	listener, err := w.listenMetrics(ctx)
	if err != nil {
		return err
	}
	log, own := levels.Of(w.log, "telemetry"), w.own()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { w.note(ctx, own); return nil })
	group.Go(func() error {
		return promapi.Serve(ctx, listener, w.queries(), own, log, jaegerapi.Handler(traces{w.controlPlane}, log))
	})
	return group.Wait()
}

// note keeps what the control plane says of itself beside what is counted about calls, until ctx ends.
func (w *workloads) note(ctx context.Context, own prometheus.Gatherer) {
	tick, before := time.NewTicker(telemetry.Interval), 0
	defer tick.Stop()
	for {
		families, err := own.Gather()
		if err != nil {
			w.log.Warn("some of the control plane's own metrics are missing", "err", err)
		}
		refused := w.telemetry.Note(time.Now(), families)
		if refused > 0 && before == 0 {
			w.log.Warn("the control plane's own metrics exceed the series limit; scrape /metrics to get all of them", "series", refused)
		}
		before = refused
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// queries answer in PromQL, by what is counted and by who knows older times.
func (w *workloads) queries() *telemetry.Queries {
	q := telemetry.NewQueries(w.telemetry, levels.Of(w.log, "telemetry"))
	if w.older != nil {
		q.Older = w.older
	}
	return q
}

// own are the control plane's own metrics.
func (w *workloads) own() prometheus.Gatherer {
	return metric.New(w.name, w.page, w.counted, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}

// facts are what the control plane tells of itself.
func (w *workloads) facts() *metric.Facts {
	f := &metric.Facts{Now: time.Now(), Build: version.Get(), Snapshot: w.world.Snapshot(), Members: w.members(), Document: w.membership.Roster().Current()}
	_, f.Findings = w.findings.about(f.Snapshot)
	f.Series, f.Bytes = w.telemetry.Size()
	f.Lost = w.intake.Lost()
	f.Traces, f.TraceBytes = w.traces.Size()
	if w.collector != nil {
		status := w.collector.Status()
		f.Exported, f.NotExported = status.Sent, status.Lost
	}
	if issuer := w.membership.Issuer(); issuer != nil {
		f.IntermediateEnds = issuer.Certificate.NotAfter
	}
	if own := w.peers.Reports()[w.name()].Report; own != nil {
		f.Followed = own.Proxies
	}
	for _, p := range w.proxies() {
		if namespace, instance, _ := strings.Cut(p.GetInstance(), "/"); p.GetConnected() {
			id := mesh.ProxyID{Kind: mesh.ProxyKind(p.GetKind()), Namespace: namespace, Instance: instance}
			f.Proxies = append(f.Proxies, metric.Proxy{Kind: id.Kind, Synced: admin.Synced(p), CertificateEnds: w.ledger.End(id)})
		}
	}
	return f
}

// page is facts with how all clusters are.
func (w *workloads) page() *metric.Facts {
	f := w.facts()
	f.Pulses = map[mesh.ClusterName]*observe.Pulse{}
	for name, told := range w.peers.Telling() {
		if told.Pulse != nil {
			f.Pulses[name] = told.Pulse
		}
	}
	if own := w.pulseOf(f); own != nil && w.name() != "" {
		f.Pulses[w.name()] = own
	}
	return f
}

// ownPulse is how this cluster is now, as all others are told; nil: it does not know yet.
func (w *workloads) ownPulse() *observe.Pulse { return w.pulseOf(w.facts()) }

func (w *workloads) pulseOf(f *metric.Facts) *observe.Pulse {
	return f.Pulse(metric.CalledOf(stat.Seen{Now: f.Now, Window: w.telemetry.Window(f.Now, observe.PulsePeriod)}, w.name()))
}

// checkStore is about what of the counts of calls there is not, or not as it was counted. lost is what proxies had no room for.
func checkStore(gaps telemetry.Gaps, lost uint64) *adminpb.Check {
	check := &adminpb.Check{Id: "telemetry-store", Status: "ok", Message: "request metrics are retained for an hour"}
	var wrong []string
	say := func(when bool, hint, format string, values ...any) {
		if when {
			wrong = append(wrong, fmt.Sprintf(format, values...))
			check.Hint = cmp.Or(check.Hint, hint)
		}
	}
	say(lost > 0, "the proxies' metrics buffers filled up while the control plane was down or slow; new metrics are accurate", "proxies have dropped %d metric samples since the control plane started", lost)
	say(gaps.Refused > 0, "the metrics show less traffic than there was; check the control plane's log", "%d metrics reports were rejected", gaps.Refused)
	say(gaps.Unnamed > 0, "totals are correct; 'isthmus stat cluster' shows which cluster has too many clients", "%d metrics reports were stored without workload and service labels, because a cluster has too many series", gaps.Unnamed)
	say(gaps.Kept > 0, "for longer retention, scrape /federate with Prometheus (docs/reference/metrics.md)", "the metrics store holds only the last %s instead of an hour", gaps.Kept.Round(time.Minute))
	if len(wrong) > 0 {
		check.Status, check.Message = "warn", strings.Join(wrong, "; ")
	}
	return check
}

// logsLate is for how long check speaks of calls that access logs have not: that is over when whoever reads has made room.
const logsLate = 5 * time.Minute

// checkLogs is about what access logs have not.
func checkLogs(missing intake.Unwritten, now time.Time) *adminpb.Check {
	check := &adminpb.Check{Id: "access-logs", Status: "ok", Message: "no access log entries were dropped"}
	if missing.Calls > 0 {
		check.Message = fmt.Sprintf("access logs are being written again; %d entries were dropped since the control plane started", missing.Calls)
	}
	if ago := now.Sub(missing.At); missing.Calls > 0 && ago < logsLate {
		check.Status, check.Message = "warn", fmt.Sprintf("%d access log entries were dropped, most recently %s ago by %s: %s", missing.Calls, ago.Round(time.Second), missing.Workload, missing.Why)
		check.Hint = "free some disk space for the access log, or set another log file in MeshSettings; traffic is not affected"
	}
	return check
}

// members are the other clusters, as gossip, streams and their reports of calls show them.
func (cp *controlPlane) members() []metric.Member {
	told, heard := cp.peers.Telling(), map[mesh.ClusterName]streams.PeerStatus{}
	for _, s := range cp.peers.Streams() {
		heard[s.Cluster] = s
	}
	var out []metric.Member
	for _, p := range cp.peers.Members() {
		calls, stream := told[p.Name], heard[p.Name]
		m := metric.Member{
			Name: p.Name, Up: p.State == gossip.Ready, Heard: p.LastSeen, RoundTrip: p.RoundTrip, CatalogueHeard: stream.LastSeen,
			Told: calls.Told, Rest: calls.Rest, Dropped: calls.Dropped,
		}
		if stream.Connected {
			m.Ahead = stream.Ahead
		}
		out = append(out, m)
	}
	return out
}
