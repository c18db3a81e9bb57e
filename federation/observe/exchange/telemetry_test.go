package exchange

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/federation/streams/streamplan"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T) *membership.Membership {
	t.Helper()
	m, err := membership.Open(membership.Config{Dir: t.TempDir()})
	must(t, err)
	return m
}

// found makes m the authority, east, of a new federation.
func found(t *testing.T, m *membership.Membership) {
	t.Helper()
	_, err := m.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"127.0.0.1:1"}})
	must(t, err)
}

// newService returns the Service of west, which has one span and grants its traces to east.
func newService() *Service {
	trust := &mesh.Trust{Self: "west", Members: []mesh.Member{{Name: "east"}, {Name: "north"}, {Name: "west"}}}
	current := func() *mesh.Trust { return trust }
	return New(Config{
		Trust:     current,
		Members:   members.New(members.Config{Trust: current, Plan: streamplan.New(peering.Options{}, current)}),
		View:      func() (catalog.View, bool) { return catalog.View{Trust: trust}, true },
		Published: func() *catalog.Holding { return nil },
		Log:       slog.New(slog.DiscardHandler),
		Calls: Calls{
			Observers: func() []*mesh.Observers {
				return []*mesh.Observers{{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"*"}, Traces: true}}
			},
			Spans: func(traffic.TraceID) []traffic.Span { return make([]traffic.Span, 1) },
		},
	})
}

// from returns the context of an RPC from a cluster's control plane.
func from(t *testing.T, cluster mesh.ClusterName) context.Context {
	state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{federationtest.New(t).Leaf(cluster, mesh.PathFederation).Leaf}}
	return peer.NewContext(t.Context(), &peer.Peer{AuthInfo: credentials.TLSInfo{State: state}})
}

func TestTracesServedOnlyWithGrant(t *testing.T) {
	s := newService()
	for _, tt := range []struct {
		reason string
		ctx    context.Context
		code   codes.Code
		spans  int
	}{
		{"a member without a grant", from(t, "north"), codes.OK, 0},
		{"a member with a grant", from(t, "east"), codes.OK, 1},
	} {
		got, err := s.Traces(tt.ctx, &observepb.TracesRequest{})
		if status.Code(err) != tt.code || len(got.GetSpans()) != tt.spans {
			t.Errorf("%s: Traces = %v, %v; want %d spans and %s", tt.reason, got, err, tt.spans, tt.code)
		}
	}
}

func TestTraceListsDisconnectedMembersAsMissing(t *testing.T) {
	parts, missing := newService().Trace(t.Context(), traffic.TraceID{}, nil)
	slices.Sort(missing)
	if want := []mesh.ClusterName{"east", "north"}; len(parts) > 0 || !slices.Equal(missing, want) {
		t.Errorf("Trace = %v, %v; want no parts and %v missing", parts, missing, want)
	}
}

type noSubscribers struct{}

func (noSubscribers) Reports() map[mesh.ClusterName]streams.Reported {
	return map[mesh.ClusterName]streams.Reported{}
}
func (noSubscribers) Heard(context.Context) <-chan struct{} { return nil }
func (noSubscribers) Gone(mesh.ClusterName) time.Time       { return time.Time{} }
func (noSubscribers) Missing() []mesh.ClusterName           { return nil }

func TestReportSentOnlyWhenChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := open(t)
		found(t, m)
		var changed bell.Bell
		var epoch, sent atomic.Uint64
		r := NewReporter(ReporterConfig{
			Membership: m, Subscribers: noSubscribers{}, Progressed: changed.Watch, Log: slog.New(slog.DiscardHandler),
			Progress: func() Progress { return Progress{Epoch: epoch.Load()} },
		})
		go func() { _ = r.Run(t.Context(), func() { sent.Add(1) }) }()
		for _, step := range []struct{ epoch, sent uint64 }{{0, 1}, {0, 1}, {1, 2}} {
			epoch.Store(step.epoch)
			changed.Ring()
			time.Sleep(time.Second)
			if own := r.Reports()["east"].Report; own == nil || own.Epoch != step.epoch || sent.Load() != step.sent {
				t.Errorf("report %+v after %d sends, want %+v", own, sent.Load(), step)
			}
		}
	})
}
