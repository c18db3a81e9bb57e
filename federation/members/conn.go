package members

import (
	"context"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

const (
	// connectWithin limits the wait for streams that open on demand. A command that is repeated finds more of them open.
	connectWithin, connectPoll = 2 * time.Second, 20 * time.Millisecond
	// renewHold is how often a running RPC repeats its hold, which lasts a minute.
	renewHold = 10 * time.Second
	askAtOnce = 64
)

// Offer makes the connection of a member's catalogue stream available to other RPCs, until withdraw is called.
func (s *Set) Offer(member mesh.ClusterName, conn grpc.ClientConnInterface) (withdraw func()) {
	s.conns.Store(member, conn)
	return func() { s.conns.CompareAndDelete(member, conn) }
}

func (s *Set) open(member mesh.ClusterName) grpc.ClientConnInterface {
	found, _ := s.conns.Load(member)
	conn, _ := found.(grpc.ClientConnInterface)
	return conn
}

// Connect opens streams to these members for the next minute. It returns when they are open or have failed.
func (s *Set) Connect(ctx context.Context, members ...mesh.ClusterName) {
	plan := s.config.Plan
	if plan.Size() == 0 {
		return
	}
	plan.Hold(members...)
	ctx, cancel := context.WithTimeout(ctx, connectWithin)
	defer cancel()
	for _, member := range members {
		for s.open(member) == nil && plan.Expected(member) {
			if !backoff.Sleep(ctx, connectPoll) {
				return
			}
		}
	}
}

// FullMesh reports whether streams to all members stay open.
func (s *Set) FullMesh() bool { return s.config.Plan.Size() == 0 }

// HoldAll opens streams to all members, for at least a minute. It does not wait.
func (s *Set) HoldAll() { s.config.Plan.HoldAll() }

// HoldDirect opens streams for a minute to the members that respond without a relay, if there are at most limit others.
func (s *Set) HoldDirect(limit int) {
	if size := s.config.Plan.Size(); size == 0 || size-1 > limit {
		return
	}
	var direct []mesh.ClusterName
	for _, c := range s.Contacts() {
		if c.Responds() && c.Via == "" {
			direct = append(direct, c.Cluster)
		}
	}
	s.config.Plan.Hold(direct...)
}

// Conn returns the verified connection to a member, or nil. It waits briefly if it has to open one.
func (s *Set) Conn(ctx context.Context, member mesh.ClusterName) grpc.ClientConnInterface {
	s.Connect(ctx, member)
	if conn := s.open(member); conn != nil {
		return held{conn, func() { s.config.Plan.Hold(member) }}
	}
	return nil
}

// held keeps a member's stream open while a streaming RPC uses its connection.
type held struct {
	grpc.ClientConnInterface
	hold func()
}

// NewStream implements grpc.ClientConnInterface.
func (h held) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := h.ClientConnInterface.NewStream(ctx, desc, method, options...)
	if err == nil {
		go func(ctx context.Context) {
			for backoff.Sleep(ctx, renewHold) {
				h.hold()
			}
		}(stream.Context())
	}
	return stream, err
}

// Ask connects to members and calls each. The result omits those that fail, or do not respond within the timeout.
func Ask[R any](ctx context.Context, s *Set, members []mesh.ClusterName, timeout time.Duration,
	call func(context.Context, grpc.ClientConnInterface) (R, error)) map[mesh.ClusterName]R {
	s.Connect(ctx, members...)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex // guards out
	out := map[mesh.ClusterName]R{}
	var group errgroup.Group
	group.SetLimit(askAtOnce)
	for _, member := range members {
		conn := s.open(member)
		if conn == nil {
			continue
		}
		group.Go(func() error {
			response, err := call(ctx, conn)
			if err != nil {
				s.config.Log.Debug("a request to a member failed", "peer", member, "err", err)
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			out[member] = response
			return nil
		})
	}
	_ = group.Wait() // no goroutine returns an error
	return out
}

// Resting reports whether a member sends nothing only because this cluster needs no stream from it.
func (s *Set) Resting(member mesh.ClusterName) bool {
	return s.config.Plan.Idle(member) && s.config.Plan.Expected(member)
}

// Bystanders returns the members that use none of this cluster's services and are not known to be unreachable, with the
// version of its catalogue that each has.
func (s *Set) Bystanders() map[mesh.ClusterName]mesh.CatalogueVersion {
	out := s.config.Plan.Bystanders()
	maps.DeleteFunc(out, func(member mesh.ClusterName, _ mesh.CatalogueVersion) bool { return !s.config.Plan.Expected(member) })
	return out
}
