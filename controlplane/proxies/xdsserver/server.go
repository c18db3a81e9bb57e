// Package xdsserver serves proxies their configuration over incremental xDS (aggregated, gRPC).
//
// It is a shell: what there is for proxies is worked out by package translate/build, once for all of them and off the path of
// their requests ([Server.Run]); what to send to whom is decided by xds. Each stream is one goroutine that reads immutable
// plans; streams share nothing but a small table of proxies, so a slow client delays nobody. State-of-the-world streams are refused: Envoy and the agents of this project speak delta.
package xdsserver

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/controlplane/proxies/quarantine"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/stream"
)

// Config of a Server.
type Config struct {
	// Snapshot gives the present state, never nil. Required.
	Snapshot func() *world.Snapshot
	// Watch gives a channel that fires after each new snapshot, until ctx ends. Required.
	Watch func(ctx context.Context) <-chan struct{}
	// Options of the translation.
	Options translate.Options
	// Identify says who the client of a stream is; an error refuses the stream. Required; see PeerIdentity.
	Identify func(ctx context.Context) (Client, error)
	Log      *slog.Logger // required
	// MaxStreams of one identity at a time; 0 means 4: an agent has one, and for a moment two when it reconnects.
	MaxStreams int
	// KeepGone is how long a proxy that went stays in Status; 0 means 10 minutes. MaxGone bounds how many do; 0
	// means 1,000.
	KeepGone time.Duration
	MaxGone  int
	// Meter counts; nil means that nobody does.
	Meter Meter
	// Hold reports whether the first load of a host should wait, for at most 400 ms, for a newer snapshot. nil means never.
	Hold func(s *world.Snapshot, host mesh.Host) bool
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

// Meter counts what leaves no trace. It is called by many streams at a time.
type Meter interface {
	// Pushed is called for each response that is sent, Refused for each that a proxy refuses.
	Pushed(typeURL string)
	Refused(typeURL string)
	// Converged is called when a proxy has acknowledged everything there is for it, with the time since that changed.
	Converged(took time.Duration)
}

type nobody struct{}

func (nobody) Pushed(string)           {}
func (nobody) Refused(string)          {}
func (nobody) Converged(time.Duration) {}

// Validate names what is missing.
func (c *Config) Validate() error {
	switch {
	case c.Snapshot == nil || c.Watch == nil || c.Identify == nil:
		return fmt.Errorf("xdsserver: Snapshot, Watch and Identify are required")
	case c.Log == nil:
		return fmt.Errorf("xdsserver: Log is required")
	}
	return nil
}

// Server implements the aggregated discovery service.
type Server struct {
	cfg     Config
	plan    atomic.Pointer[build.Plan]
	streams streams // woken by the plans that concern them
	// federation replaces Config.Options.Federation; nil: nothing does.
	federation atomic.Pointer[string]
	moved      bell.Bell // rung when federation changes, or whether a stream takes every host
	restore    restore

	mu      sync.Mutex // guards proxies and their records, and standings; never held while generating or sending
	proxies map[mesh.ProxyID]*proxy
	// standings has an entry for each of proxies, stood is rung when one is another.
	standings immutable.Map[mesh.ProxyID, mesh.Standing]
	stood     bell.Bell
	// changed are the proxies whose records Changes has not returned, with true if that includes their hosts. It is nil before the first call.
	changed map[mesh.ProxyID]bool
	// siblings is what SetSiblings has set.
	siblings map[string][]mesh.Host
	// users and usersOfAll sum up the usage of proxies.
	users        map[mesh.Host]int
	usersOfAll   int
	usageChanged bell.Bell
}

// proxy is one identity that is or was connected.
type proxy struct {
	// Guarded by Server.mu.
	record     record
	streams    int
	latest     uint64      // number of the stream whose reports count
	replicaSet string      // see Server.replicaSet
	used       []mesh.Host // what its workload uses; new replicas inherit them
	usage      usage
	// remote are the records of its streams to other control plane replicas, by replica.
	remote map[string]record
}

// New makes a server; it starts nothing.
func New(cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.MaxStreams <= 0 {
		cfg.MaxStreams = 4
	}
	if cfg.KeepGone <= 0 {
		cfg.KeepGone = 10 * time.Minute
	}
	if cfg.MaxGone <= 0 {
		cfg.MaxGone = 1000
	}
	if cfg.Meter == nil {
		cfg.Meter = nobody{}
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Server{cfg: cfg, proxies: map[mesh.ProxyID]*proxy{}, users: map[mesh.Host]int{}, streams: newStreams()}, nil
}

const (
	// few is how many hosts are translated between two looks at the newest snapshot. A host takes about 0.1 ms: an
	// endpoint that changes while a peer's thousands of services arrive waits for a millisecond.
	few = 8
	// pace is how often the streams are told meanwhile of what has been translated; of what is new they are told at once.
	pace = 20 * time.Millisecond
	// rest bounds the pause after each look, which is as long as the look was: half of a processor is left to those who
	// are told, and to whoever has something newer.
	rest = 2 * time.Millisecond
)

// Run keeps the plan up to date until ctx ends; its error is then nil. The first plan is made whole: a proxy that comes
// again must not take for gone what is only not translated yet.
func (s *Server) Run(ctx context.Context) error {
	var reserves sync.WaitGroup
	defer reserves.Wait()
	reserves.Go(func() { s.keepReserves(ctx) })
	plan, most := build.New(s.cfg.Options), 0
	var told time.Time
	var release <-chan time.Time
	for changed, moved := s.cfg.Watch(ctx), s.moved.Watch(ctx); ctx.Err() == nil; {
		select {
		case <-changed:
		case <-moved:
		case <-release:
		case <-ctx.Done():
		}
		for ctx.Err() == nil {
			snapshot := s.cfg.Snapshot()
			if !snapshot.Ready {
				break
			}
			s.restore.observe(snapshot, s.cfg.Now())
			begun, news := time.Now(), !plan.Of(snapshot)
			before := plan
			if address := s.federation.Load(); address != nil {
				plan = plan.WithFederation(*address)
			}
			all, again := s.streams.needAll(s.cfg.Now())
			if release = nil; again > 0 {
				release = time.After(again)
			}
			next := plan.WithAllHosts(all).Advance(snapshot, most)
			s.plan.Store(&next)
			plan, most = next, few
			done := plan.Behind() == 0
			now := s.cfg.Now()
			s.streams.mark(before, plan, now)
			if news || done || now.Sub(told) >= pace {
				s.streams.wakeMarked()
				told = now
			}
			if done {
				break
			}
			time.Sleep(min(time.Since(begun), rest))
		}
	}
	return nil
}

// Plan is what proxies are served now: of nothing until the state is complete. Some hosts that changed just now may be behind.
func (s *Server) Plan() build.Plan {
	if plan := s.plan.Load(); plan != nil {
		return *plan
	}
	return build.New(s.cfg.Options)
}

// Work counts what has been computed.
func (s *Server) Work() build.Work { return s.Plan().Work() }

// Register adds the service to a gRPC server, which should have [stream.ServerOptions] and authenticate clients by mTLS.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	discoveryv3.RegisterAggregatedDiscoveryServiceServer(r, s)
}

// StreamAggregatedResources refuses state-of-the-world streams.
func (s *Server) StreamAggregatedResources(grpc.BidiStreamingServer[discoveryv3.DiscoveryRequest, discoveryv3.DiscoveryResponse]) error {
	return status.Error(codes.Unimplemented, "only incremental xDS is served (DeltaAggregatedResources)")
}

// DeltaAggregatedResources serves one proxy until its stream ends.
func (s *Server) DeltaAggregatedResources(client stream.ServerStream) error {
	ctx := client.Context()
	who, err := s.cfg.Identify(ctx)
	if err != nil {
		return status.Error(codes.Unauthenticated, err.Error())
	}
	id := who.ID
	client, err = s.admit(id, client)
	if err != nil {
		return err
	}
	p, number, err := s.connect(id)
	if err != nil {
		return err
	}
	defer s.disconnect(id, p)
	log := s.cfg.Log.With("proxy", id.Namespace+"/"+id.Instance)
	nacks := map[string]string{}
	var course course
	var rejected quarantine.Quarantine
	// A proxy that returns with the current configuration gets no response. The headers tell it that it is served.
	greet := sync.OnceFunc(func() { _ = client.SendHeader(nil) }) // Serve notices a broken stream
	c := &connection{Server: s, id: id, proxy: p, number: number, waker: s.streams.add(id), greet: greet, course: &course, rejected: &rejected}
	c.selection = &build.Selection{}
	c.demand.inherit = func() []mesh.Host { return s.inherit(p) }
	introduce := func(node *corev3.Node) {
		s.introduce(id, p, number, node.GetUserAgentVersion())
		c.announced.Store(uint32(feature.Parse(node.GetClientFeatures())))
	}
	defer c.close()
	return stream.Serve(passing{client, introduce, s.cfg.Meter.Refused}, stream.Source{
		State:   c.state,
		Rewrite: c.request, Outdated: func() bool { return c.demand.takeOutdated() || rejected.TakeOutdated() },
		Allowed: func() error {
			c.begin()
			if err := who.Still(); err != nil {
				return status.Errorf(codes.Unauthenticated, "%s/%s is no longer a proxy of this cluster; restart it to get a new identity: %v", id.Namespace, id.Instance, err)
			}
			return nil
		},
		Changed: c.waker.signal,
		// Small responses, each waiting for the one before: hundreds of proxies that come at once need little memory.
		Session: xds.Config{Authoritative: true, MaxResources: 100},
		Sent:    func(r xds.Response) { s.cfg.Meter.Pushed(r.TypeURL) },
		Observe: func(types []xds.TypeStatus) {
			for _, t := range types {
				if t.Nack != nacks[t.TypeURL] && t.Nack != "" {
					log.Warn("proxy rejected configuration", "type", t.TypeURL, "resources", t.Refused, "err", t.Nack)
				}
				nacks[t.TypeURL] = t.Nack
			}
			if took, arrived := course.observed(types, s.cfg.Now()); arrived {
				s.cfg.Meter.Converged(took)
				log.Debug("proxy is up to date", "took", took)
			}
			c.demand.observed(*c.selection, types)
			rejected.Observe(types)
			s.report(id, p, number, rejected.Status(types), rejected.Rejections())
		},
	})
}

// passing reads in passing what the state machines do without: the node, which comes with a stream's first request, and how
// often something is refused.
type passing struct {
	stream.ServerStream
	introduce func(*corev3.Node)
	refused   func(typeURL string)
}

func (p passing) Recv() (*discoveryv3.DeltaDiscoveryRequest, error) {
	m, err := p.ServerStream.Recv()
	if node := m.GetNode(); node != nil {
		p.introduce(node)
	}
	if m.GetErrorDetail() != nil {
		p.refused(m.GetTypeUrl())
	}
	return m, err
}
