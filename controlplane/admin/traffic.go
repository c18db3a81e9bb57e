package admin

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// What calls are counted in: where nobody says otherwise, and at most.
const (
	usualWindow   = time.Minute
	longestWindow = time.Hour
)

// Traffic is what has been counted of calls.
type Traffic interface {
	Window(now time.Time, d time.Duration) telemetry.Window
	Around(now time.Time, d, slack time.Duration) telemetry.Window
}

// lookFor bounds how long an answer waits for what other clusters tell.
const lookFor = 2 * time.Second

// look has the other clusters tell what was counted there, and gives the time between two reports of each. What they have not told of the past
// they do not know any more.
func (s *meshServer) look(ctx context.Context, m *moment) map[mesh.ClusterName]time.Duration {
	if s.config.Federation == nil || m.then != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookFor)
	defer cancel()
	return s.config.Federation.Look(ctx)
}

// window is the time that is asked about.
func (s *meshServer) window(ms int64) (time.Duration, error) {
	window := time.Duration(ms) * time.Millisecond
	switch {
	case s.config.Telemetry.Traffic == nil:
		return 0, status.Error(codes.Unimplemented, "this control plane does not collect traffic metrics")
	case ms == 0:
		return usualWindow, nil
	case ms < 0 || ms > longestWindow.Milliseconds():
		err := hint.Code(status.Errorf(codes.InvalidArgument, "invalid time window %v", window), "usage")
		return 0, hint.Wrapf(err, "metrics are retained for %v; for longer windows, start the control plane with --prometheus-url", longestWindow)
	}
	return window, nil
}

// Stat adds up calls by where they went. What is known to be there has a row, called or not.
func (s *meshServer) Stat(ctx context.Context, r *adminpb.StatRequest) (*adminpb.StatResponse, error) {
	window, m, err := s.trafficOver(ctx, r)
	if err != nil {
		return nil, err
	}
	if r.GetWhy() {
		return s.diagnose(ctx, r, m, window), nil
	}
	kind := stat.Kind(r.GetKind())
	switch kind {
	case stat.Rules:
		return m.marked(s.routeStats(r, m, window)), nil
	case "ingress":
		out, err := s.ingressStats(ctx, r, m)
		if len(out.GetStats()) > 0 {
			denied := stat.DenialsByClient(m.traffic.Window(m.now(), usualWindow))
			for _, g := range out.GetStats() {
				g.Denials = denied[stat.Service{Namespace: g.GetNamespace(), Name: g.GetName()}].Message()
			}
		}
		return out, err
	case stat.Passings:
		return m.marked(s.gatewayStats(ctx, r, m, window)), nil
	}
	known, err := callable(m.snapshot, kind)
	if err != nil {
		return nil, err
	}
	apart, ns, within := s.look(ctx, m), r.GetNamespace(), ""
	if kind == stat.Clusters { // they have none themselves: the calls have that lead there
		ns, within = "", ns
	}
	sums := s.sums.get(time.Now(), question{at: r.GetAtUnixMs(), window: window, kind: kind, within: within}, func(now time.Time) (sums, int) {
		now = m.asOf(now)
		seen := stat.Seen{Now: now, Window: m.traffic.Window(now, window), Apart: apart, Reported: s.reported(m, window, now)}
		if within != "" {
			seen.Window = seen.Window.Only(func(row *telemetry.Row) bool { return stat.ServiceOf(row.Service).Namespace == within })
			seen.Reported = slices.DeleteFunc(seen.Reported, func(row observe.Row) bool { return stat.ServiceOf(row.Service).Namespace != within })
		}
		return sums{span: seen.Window.Span, warning: seen.Window.Warning, rows: stat.Of(seen, kind, known)}, seen.Window.Most
	})
	out := &adminpb.StatResponse{SpanMs: sums.span.Milliseconds(), Warning: sums.warning}
	for i := range sums.rows {
		row := &sums.rows[i]
		if ns != "" && row.Namespace != ns || r.GetName() != "" && row.Name != r.GetName() || r.GetIn() != "" && string(row.Cluster) != r.GetIn() {
			continue
		}
		out.Stats = append(out.Stats, newStat(row))
	}
	return out, nil
}

func newStat(row *stat.Row) *adminpb.Stat {
	out := &adminpb.Stat{
		Namespace: row.Namespace, Name: row.Name, Cluster: string(row.Cluster), Calls: adminjson.CallsMessage(row.Calls), ByCallers: row.Callers, ByServers: row.Servers,
		AgeSeconds: row.Age.Seconds(), State: string(row.State), Denials: row.Denials.Message(),
	}
	if c := row.Calls; c != nil {
		out.Responses, out.Rejected = c.Responses, c.Rejected
		if c.Waited != (health.Latency{}) {
			out.Waited = c.Waited[:]
		}
	}
	return out
}

// gatewayStats are the connections that other clusters have made to services of this one.
func (s *meshServer) gatewayStats(ctx context.Context, r *adminpb.StatRequest, m *moment, window time.Duration) *adminpb.StatResponse {
	snapshot, now := m.snapshot, m.now()
	self := selfOf(snapshot)
	var exported []stat.Service
	for name, service := range snapshot.Services.All() {
		if service.Export != nil {
			exported = append(exported, stat.Service(name))
		}
	}
	seen := stat.Seen{Now: now, Window: m.traffic.Window(now, window)}
	out := &adminpb.StatResponse{SpanMs: seen.Window.Span.Milliseconds()}
	var open map[stat.Service]uint64
	if m.then == nil { // gateways know the present alone
		open = s.open(ctx)
	}
	for _, p := range stat.Gateways(seen, self, exported) {
		if r.GetNamespace() != "" && p.Namespace != r.GetNamespace() || r.GetName() != "" && p.Name != r.GetName() {
			continue
		}
		passed := &adminpb.Passed{Opened: p.Opened, Sent: p.Sent, Received: p.Received}
		if open != nil {
			passed.Open = new(open[p.Service])
		}
		out.Stats = append(out.Stats, &adminpb.Stat{
			Namespace: p.Namespace, Name: p.Name, Cluster: string(self), Calls: &adminpb.Calls{Number: p.Ended + p.Refused, Errors: p.Refused, PerSecond: p.PerSecond}, AgeSeconds: p.Age.Seconds(), State: string(p.State),
			Passed: passed,
		})
	}
	return out
}

// gatewaysLate is how long gateways may take to say what they have open, maxOpenPage bounds what one of them says, in bytes: as much as its agent sends.
const (
	gatewaysLate = 2 * time.Second
	maxOpenPage  = 64 << 20
)

// open asks this cluster's east-west gateways for the connections that they have open now, by service; nil: not all of them say it.
func (s *meshServer) open(ctx context.Context) map[stat.Service]uint64 {
	if s.config.Inspect == nil || s.config.Proxies == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, gatewaysLate)
	defer cancel()
	all := map[stat.Service]uint64{}
	for _, p := range s.config.Proxies.Proxies() {
		if p.GetKind() != string(mesh.EastWest) {
			continue
		}
		namespace, instance, _ := strings.Cut(p.GetInstance(), "/")
		var zipped bytes.Buffer
		err := s.config.Inspect(ctx, mesh.ProxyID{Kind: mesh.EastWest, Namespace: namespace, Instance: instance}, &workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_HOSTS}, func(part []byte) error {
			zipped.Write(part)
			return nil
		})
		if err != nil {
			return nil
		}
		page, err := gzip.NewReader(&zipped)
		if err != nil || stat.Open(io.LimitReader(page, maxOpenPage), all) != nil {
			return nil
		}
	}
	return all
}

// selfOf is what this cluster is called.
func selfOf(snapshot *world.Snapshot) mesh.ClusterName {
	if snapshot.Trust != nil {
		return snapshot.Trust.Self
	}
	return aloneName
}

// callable are those subjects of a kind that this cluster knows of, whether anybody calls them or not.
func callable(snapshot *world.Snapshot, kind stat.Kind) ([]stat.Subject, error) {
	self := selfOf(snapshot)
	var out []stat.Subject
	switch kind {
	case stat.Services:
		for name, s := range snapshot.Services.All() {
			if b := snapshot.Backends.At(name); s.Outside == nil && b != nil && len(b.Instances) > 0 {
				out = append(out, stat.Subject{Namespace: name.Namespace, Name: name.Name, Cluster: self})
			}
		}
		for name, i := range snapshot.Imports.All() {
			for _, e := range i.Exporters {
				if e.Remote != nil {
					out = append(out, stat.Subject{Namespace: name.Namespace, Name: name.Name, Cluster: e.Cluster})
				}
			}
		}
	case stat.Workloads:
		for _, w := range snapshot.Workloads.All() {
			p := traffic.Of(self, w)
			out = append(out, stat.Subject{Namespace: p.Namespace, Name: p.Workload, Cluster: self})
		}
	case stat.Clusters:
		out = append(out, stat.Subject{Name: string(self), Cluster: self})
		if snapshot.Trust != nil {
			for _, m := range snapshot.Trust.Members {
				out = append(out, stat.Subject{Name: string(m.Name), Cluster: m.Name})
			}
		}
	default:
		err := hint.Code(status.Errorf(codes.InvalidArgument, "cannot group traffic by %q", kind), "usage")
		return nil, hint.Wrap(err, "use service, workload, cluster, route or gateway")
	}
	return out, nil
}

// Edges tells who has called whom.
func (s *meshServer) Edges(r *adminpb.EdgesRequest, stream grpc.ServerStreamingServer[adminpb.EdgesResponse]) error {
	window, m, err := s.trafficOver(stream.Context(), r)
	if err != nil {
		return err
	}
	apart, level := s.look(stream.Context(), m), stat.ByWorkload
	switch {
	case r.GetByPair():
		level = stat.ByPair
	case r.GetByCluster():
		level = stat.ByCluster
	case r.GetByService():
		level = stat.ByService
	}
	choice := stat.Choice{In: mesh.ClusterName(r.GetIn()), Namespace: r.GetNamespace(), Name: r.GetName(), Hops: int(min(r.GetHops(), mostHops))}
	sums := s.sums.get(time.Now(), question{at: r.GetAtUnixMs(), window: window, level: level, choice: choice}, func(now time.Time) (sums, int) {
		seen := stat.Look(m.traffic, m.asOf(now), window, apart)
		seen.Reported = s.reported(m, window, now)
		return sums{span: seen.Window.Span, warning: seen.Window.Warning, edges: choice.Edges(seen, level)}, seen.Window.Most
	})
	choice.Busiest = int(r.GetBusiest())
	chosen, rest := choice.Of(sums.edges)
	part := func() *adminpb.EdgesResponse {
		return &adminpb.EdgesResponse{SpanMs: sums.span.Milliseconds(), Rest: uint32(rest), Warning: sums.warning}
	}
	parties := map[traffic.Party]*adminpb.Party{} // each is at the end of many edges
	party := func(p traffic.Party) *adminpb.Party {
		if parties[p] == nil {
			parties[p] = &adminpb.Party{Cluster: string(p.Cluster), Namespace: p.Namespace, Workload: p.Workload, Principal: p.Principal}
		}
		return parties[p]
	}
	out := part()
	for e := range chosen {
		if m.estimated() {
			e.Lost = nil
		}
		if len(out.Edges) == edgesAtOnce {
			if err := stream.Send(out); err != nil {
				return err
			}
			out = part()
		}
		out.Edges = append(out.Edges, &adminpb.Edge{
			Source: party(e.Source), Destination: party(e.Destination), ServiceNamespace: e.Service.Namespace, Service: e.Service.Name,
			Protocol: string(e.Protocol), Mtls: e.MTLS, Lost: e.Lost, AgeSeconds: e.Age.Seconds(), Denials: e.Denials.Message(),
			Callers: adminjson.CallsMessage(e.Callers), Servers: adminjson.CallsMessage(e.Servers), ByServers: e.ByServers && e.Callers != nil,
		})
	}
	return stream.Send(out)
}

// edgesAtOnce are sent: all that a large federation has would take tens of megabytes here.
const edgesAtOnce = 500

// mostHops from a service are looked at: from there on it is most of a mesh.
const mostHops = 10

// checkTraffic looks at whether this cluster's proxies tell what they count. heard is when one last did; zero: never.
func checkTraffic(proxies []*adminpb.Proxy, now, heard time.Time) health.Check {
	connected := 0
	for _, p := range proxies {
		if p.GetConnected() {
			connected++
		}
	}
	check := health.Check{ID: "counts", Status: health.OK, Message: "proxies are reporting metrics"}
	switch age := now.Sub(heard); {
	case connected == 0:
	case heard.IsZero():
		check.Status, check.Message = health.Warn, fmt.Sprintf("%d proxies are connected, but none has reported metrics", connected)
		check.Hint = "check a proxy's log; proxies older than this control plane may not report metrics"
	case age > stat.Slack(0):
		check.Status, check.Message = health.Warn, fmt.Sprintf("no proxy has reported metrics for %.0f s", age.Seconds())
		check.Hint = "proxies still collect metrics and send them once reporting works again; check a proxy's log"
	}
	return check
}
