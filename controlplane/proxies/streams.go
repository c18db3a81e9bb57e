package proxies

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

// spreadEach is how long a control plane needs for the certificate of one proxy and its new connections, on half of a slow
// processor. All proxies renew within as many times that: with less they wait for each other, with more a rotation of the
// root waits for them.
const spreadEach = 40 * time.Millisecond

// leastSpread is the shortest time for all of them together. Proxies share their machines with applications and each other: 30 on
// two processors that renew within a second leave new connections of others without time to shake hands (measured).
const leastSpread = 3 * time.Second

// Order is what the leader wants of one agent.
type Order struct {
	// Unrecorded is the serial number of a certificate that is not in the ledger and must be renewed; empty: none.
	Unrecorded string
	// StopAccepting tells a draining east-west gateway to reject new connections.
	StopAccepting bool
	// Replicas are the addresses of a hub's east-west gateways, with commas; empty: no news.
	Replicas string `json:",omitempty"`
	// MovedBatch confirms a gateway's report of moved slots; 0: no news.
	MovedBatch uint64 `json:",omitempty"`
}

// Sink receives a health stream that has opened. It may call order from any goroutine; order does not block.
type Sink func(proxy mesh.ProxyID, order func(Order)) Session

// Session is the receiving end of one health stream. Its methods are not called concurrently.
type Session interface {
	Report(*workloadpb.HealthReport)
	// Close ends the session. The workload keeps its health for the usual grace period and extra.
	Close(extra time.Duration)
}

// StreamsConfig configures Streams. All fields are required.
type StreamsConfig struct {
	// Identify returns the proxy at the other end of a call.
	Identify func(context.Context) (mesh.ProxyID, error)
	// Basis and Reissue are the fields of [Config].
	Basis   func() identity.Basis
	Reissue func(context.Context) <-chan struct{}
	// Chain identifies what proxies are to present above their intermediate CA. They renew when that changes. Outdated is
	// the serial number of the certificate that the caller connected with, if it has another chain. Chain may be nil.
	Chain func(context.Context) (current, outdated string)
}

// Streams serves workloadrpc.Health on one replica. It holds the agents' streams across changes of leader, and repeats their
// last reports to each new one.
type Streams struct {
	workloadrpc.UnimplementedHealthServer
	config StreamsConfig

	mu     sync.Mutex // guards the following, and is held over calls of sessions
	sink   Sink       // nil while there is no leader
	open   map[*agentStream]struct{}
	opened uint64 // the number of streams so far
}

// agentStream is one open stream.
type agentStream struct {
	proxy mesh.ProxyID
	// Guarded by Streams.mu.
	number  uint64
	last    *workloadpb.HealthReport
	session Session // nil without a sink

	mu      sync.Mutex // guards order
	order   Order
	ordered chan struct{} // of capacity 1
}

// NewStreams returns Streams without a sink.
func NewStreams(c StreamsConfig) *Streams {
	return &Streams{config: c, open: map[*agentStream]struct{}{}}
}

// Attach replaces the sink, which may be nil. Sessions of the previous one are abandoned, not closed.
func (s *Streams) Attach(sink Sink) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sink = sink
	// Oldest first: an agent's new stream must replace one that it has left, and not the reverse.
	for _, a := range slices.SortedFunc(maps.Keys(s.open), func(a, b *agentStream) int { return cmp.Compare(a.number, b.number) }) {
		s.introduce(a)
	}
}

// introduce opens a stream's session. It needs mu.
func (s *Streams) introduce(a *agentStream) {
	if a.session = nil; s.sink == nil {
		return
	}
	if a.session = s.sink(a.proxy, a.setOrder); a.last != nil {
		a.session.Report(a.last)
	}
}

func (s *Streams) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// Report takes the reports of one agent until its stream ends.
func (s *Streams) Report(stream workloadrpc.Health_ReportServer) error {
	proxy, err := s.config.Identify(stream.Context())
	if err != nil {
		return status.Error(codes.Unauthenticated, err.Error())
	}
	a := &agentStream{proxy: proxy, ordered: make(chan struct{}, 1)}
	s.locked(func() {
		s.opened++
		s.open[a], a.number = struct{}{}, s.opened
		s.introduce(a)
	})
	defer s.locked(func() {
		if delete(s.open, a); a.session != nil {
			a.session.Close(0)
		}
	})
	ctx, cancel := context.WithCancel(stream.Context())
	var ordering sync.WaitGroup
	ordering.Go(func() { s.sendOrders(ctx, stream, a) })
	defer func() { cancel(); ordering.Wait() }()
	// Recv ends with the stream, the stream with the agent's connection or the server.
	for {
		report, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := checkReport(report); err != nil {
			return status.Error(codes.InvalidArgument, err.Error())
		}
		s.locked(func() {
			if a.last = report; a.session != nil {
				a.session.Report(report)
			}
		})
	}
}

// setOrder adds to the stream's order.
func (a *agentStream) setOrder(o Order) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.order.StopAccepting = a.order.StopAccepting || o.StopAccepting; o.Unrecorded != "" {
		a.order.Unrecorded = o.Unrecorded
	}
	a.order.Replicas = cmp.Or(o.Replicas, a.order.Replicas)
	a.order.MovedBatch = max(o.MovedBatch, a.order.MovedBatch)
	select {
	case a.ordered <- struct{}{}:
	default:
	}
}

// followChain orders a renewal if the chain changed since it was known, or before the stream opened. It returns the current one.
func (s *Streams) followChain(ctx context.Context, a *agentStream, first bool, known string) string {
	if s.config.Chain == nil {
		return ""
	}
	current, outdated := s.config.Chain(ctx)
	if first || current != known {
		if !first { // the stream outlives renewals
			s.locked(func() { outdated = cmp.Or(a.last.GetSecrets().GetSerial(), outdated) })
		}
		a.setOrder(Order{Unrecorded: outdated})
	}
	return current
}

// sendOrders sends the basis of new certificates and the stream's order, at the start and after each change, until ctx ends.
// The agent renews a certificate that has another basis.
func (s *Streams) sendOrders(ctx context.Context, stream workloadrpc.Health_ReportServer, a *agentStream) {
	var sentBasis identity.Basis
	var sentOrder Order
	reissue, chain := s.config.Reissue(ctx), ""
	for first := true; ; first = false {
		select {
		case _, open := <-reissue:
			if !open {
				return
			}
		case <-a.ordered:
		}
		chain = s.followChain(ctx, a, first, chain)
		a.mu.Lock()
		order := a.order
		a.mu.Unlock()
		basis := s.config.Basis()
		if !first && basis == sentBasis && order == sentOrder {
			continue
		}
		var within time.Duration
		s.locked(func() { within = max(time.Duration(len(s.open))*spreadEach, leastSpread) })
		err := stream.Send(&workloadpb.HealthAck{
			Epoch: basis.Epoch, RootId: basis.Root[:], WithinMs: uint32(within.Milliseconds()), Unrecorded: order.Unrecorded, StopAccepting: order.StopAccepting,
			Replicas: order.Replicas, MovedBatch: order.MovedBatch,
		})
		if err != nil {
			return // Recv fails too
		}
		sentBasis, sentOrder = basis, order
	}
}
