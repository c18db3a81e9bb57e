// Package exchange exchanges observations with the other members. [Service] serves and requests metrics, taps and traces.
// [Reporter] reports this cluster's trust status to the authority cluster.
package exchange

import (
	"context"
	"log/slog"
	"sync/atomic"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/observe/stream"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Calls are what a Service tells the other clusters of the calls to this one, and what they tell of those to them. The
// functions have to be set.
type Calls struct {
	// Served is what this cluster's servers have counted.
	Served *observe.Tally
	// Observers are the clusters that see more of it than others do.
	Observers func() []*mesh.Observers
	// Pulse is how this cluster is now, which all others are told; nil: it does not know yet.
	Pulse func() *observe.Pulse
	// Told takes what another cluster has told.
	Told func(from mesh.ClusterName, told observe.Reading)
	// Tap shows the calls of this cluster as they happen, until ctx ends or take fails; nil: it does not allow it.
	Tap func(ctx context.Context, filter *tappb.Filter, most uint32, take func(*tappb.Told) error) error
	// Record has others tell all the time, however many there are: for the history.
	Record bool
	// Spans are what this cluster's proxies have seen of a request; nil: no spans are shared.
	Spans func(traffic.TraceID) []traffic.Span
}

// Config configures a Service. All fields are required.
type Config struct {
	Calls   Calls
	Members *members.Set
	// Trust returns the current trust section, or nil outside a federation.
	Trust func() *mesh.Trust
	// View returns what this cluster exports, and false while that is incomplete.
	View func() (catalog.View, bool)
	// Published returns this cluster's catalogue and Held that of another member, or nil.
	Published func() *catalog.Holding
	Held      func(mesh.ClusterName) *catalog.Holding
	Log       *slog.Logger
}

// Service is both the server and the client of the telemetry RPCs of syncrpc.Sync. Serve it behind [members.Set.Guard].
// It is safe for concurrent use.
type Service struct {
	config   Config
	exporter *stream.Exporter
	viewer   *stream.Viewer
	names    atomic.Pointer[ownNames]
	taps     taps
	tracers  tracers
}

// ownNames are the names in a catalogue of this cluster.
type ownNames struct {
	of    *catalog.Holding
	names observe.Names
}

// New returns a Service. It serves metrics only while [Service.Run] runs.
func New(c Config) *Service {
	s := &Service{config: c}
	s.exporter = stream.NewExporter(stream.ExporterConfig{Tally: c.Calls.Served, Exporter: s.observed, Pulse: c.Calls.Pulse, Member: c.Members.Has})
	s.viewer = stream.NewViewer(stream.ViewerConfig{Trust: c.Trust, Catalogue: c.Held, Take: c.Calls.Told, Record: c.Calls.Record, Log: c.Log})
	return s
}

// Run sends metrics to the members that request them, until ctx ends.
func (s *Service) Run(ctx context.Context) error { return s.exporter.Run(ctx) }

// Observe implements peerrpc.SyncServer.
func (s *Service) Observe(g peerrpc.Sync_ObserveServer) error { return s.exporter.Observe(g) }

// observed is what says now who may see what of this cluster; nil while it is in no federation.
func (s *Service) observed() *observe.Exporter {
	view, ready := s.config.View()
	if !ready || view.Trust == nil {
		return nil
	}
	self, ok := view.Trust.Member(view.Trust.Self)
	if !ok {
		return nil
	}
	own, present := s.names.Load(), s.config.Published()
	if own == nil || own.of != present {
		own = &ownNames{of: present, names: observe.NamesOf(present.Names())}
		s.names.Store(own)
	}
	return &observe.Exporter{Self: self, Services: view.Services, Observers: s.config.Calls.Observers(), Catalogue: own.names}
}

// Look has the other clusters tell more often what was counted there, for the next 30 s. It returns when they have told what is
// not stale, or ctx ends.
func (s *Service) Look(ctx context.Context) { s.viewer.Look(ctx) }

// Telling is how each other cluster tells what was counted there.
func (s *Service) Telling() map[mesh.ClusterName]stream.Status { return s.viewer.Status() }

// Follow requests metrics over a member's catalogue connection until ctx ends.
func (s *Service) Follow(ctx context.Context, member mesh.ClusterName, conn grpc.ClientConnInterface) {
	s.viewer.Follow(ctx, member, conn)
}
