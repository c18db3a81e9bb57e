package hubrelay

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

// Limits on the connections that this cluster relays between others: those that one member opens, and all. A hub thus
// connects 32 spokes with each other. Spokes beyond that still work with the hub, and still take part in rotations.
const (
	maxRelayedPerMember = 32
	maxRelayed          = 1024
)

// directCaller returns the member that made an RPC over a direct connection. Indirect connections are never nested.
func directCaller(ctx context.Context) (mesh.ClusterName, error) {
	member, ok := tunnel.PeerCluster(ctx)
	if !ok {
		return "", status.Error(codes.Unauthenticated, "a member certificate is required")
	}
	if p, _ := grpcpeer.FromContext(ctx); tunnel.DialedConnOf(p.Addr).Via != "" {
		return "", status.Error(codes.FailedPrecondition, "a relayed connection cannot carry another")
	}
	return member, nil
}

// Listen implements peerrpc.RelayServer. A member's newer offer replaces its older one.
func (s *Service) Listen(_ *peerrpc.ListenRequest, stream grpc.ServerStreamingServer[peerrpc.CallBack]) error {
	member, err := directCaller(stream.Context())
	if err != nil {
		return err
	}
	requests := make(chan uint64)
	s.with(member, func(p *peer) { p.listener = requests })
	defer s.with(member, func(p *peer) {
		if p.listener == requests {
			p.listener = nil
		}
	})
	for {
		select {
		case id := <-requests:
			if err := stream.Send(&peerrpc.CallBack{Id: id}); err != nil {
				return err
			}
		case <-stream.Context().Done():
			return nil
		}
	}
}

// Connect implements peerrpc.RelayServer.
func (s *Service) Connect(stream grpc.BidiStreamingServer[peerrpc.Frame, peerrpc.Frame]) error {
	ctx := stream.Context()
	caller, err := directCaller(ctx)
	if err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	trust, to := s.config.Trust(), mesh.ClusterName(first.GetMember())
	if trust == nil {
		return status.Error(codes.FailedPrecondition, "this cluster has not joined a federation")
	}
	var conn net.Conn
	switch _, member := trust.Member(to); {
	case first.GetCallBack() != 0:
		conn, err = s.acceptCallBack(caller, first.GetCallBack())
	case to == trust.Self:
		var inner net.Conn
		conn, inner = net.Pipe()
		s.deliver(ctx, inner, caller)
	case !member || to == caller:
		err = status.Errorf(codes.NotFound, "cluster %.70q is not another member", to)
	case !s.reserve(caller):
		err = status.Error(codes.ResourceExhausted, "too many relayed connections")
	default:
		defer s.release(caller)
		opening, cancel := context.WithTimeout(ctx, openTimeout)
		defer cancel()
		if conn, err = s.open(opening, to); err != nil {
			err = status.Errorf(codes.Unavailable, "cannot relay to cluster %q: %v", to, err)
		}
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	// A peer that stops reading blocks the copy to conn, which then would not notice the end of the stream.
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := stream.Send(&peerrpc.Frame{}); err != nil {
		return err
	}
	go receive(stream, conn) // Recv returns only after this handler has
	send(stream, conn)
	return nil
}

// acceptCallBack returns the far end of the connection that a waiting dial gets.
func (s *Service) acceptCallBack(caller mesh.ClusterName, id uint64) (net.Conn, error) {
	s.mu.Lock()
	call := s.calls[id]
	s.mu.Unlock()
	if call != nil && call.member == caller {
		near, far := net.Pipe()
		select {
		case call.answered <- near:
			return far, nil
		case <-call.abandoned:
		}
	}
	return nil, status.Error(codes.NotFound, "no such request to call back")
}

// reserve counts a relayed connection, unless that would exceed a limit.
func (s *Service) reserve(from mesh.ClusterName) (ok bool) {
	s.with(from, func(p *peer) {
		if ok = s.relayed < maxRelayed && p.relayed < maxRelayedPerMember; ok {
			s.relayed++
			p.relayed++
		}
	})
	return ok
}

func (s *Service) release(from mesh.ClusterName) {
	s.with(from, func(p *peer) {
		s.relayed--
		p.relayed--
	})
}

// CountInbound returns an interceptor that notes which members have a direct stream of the given method, as members of
// every release do for this cluster's catalogue.
func (s *Service) CountInbound(method string) grpc.StreamServerInterceptor {
	return func(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		if member, err := directCaller(stream.Context()); err == nil && info.FullMethod == method {
			s.with(member, func(p *peer) { p.addInbound(1) })
			defer s.with(member, func(p *peer) { p.addInbound(-1) })
		}
		return handle(server, stream)
	}
}

func (p *peer) addInbound(n int) {
	if p.inbound == 0 || p.inbound+n == 0 {
		p.inboundChanged = time.Now()
	}
	p.inbound += n
}
