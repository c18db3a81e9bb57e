package scope

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/hint"
)

// Peer is the remote address of a connection whose client has proved its access to some namespaces.
type Peer struct {
	Scope
	// Expires is when that proof ends.
	Expires time.Time
}

// Network implements net.Addr.
func (Peer) Network() string { return "team" }

// String implements net.Addr.
func (p Peer) String() string { return strings.Join(p.Namespaces(), ",") }

// PeerOf returns the client of an RPC. Its scope is empty unless the connection's remote address is a [Peer].
func PeerOf(ctx context.Context) (out Peer) {
	if p, ok := peer.FromContext(ctx); ok {
		out, _ = p.Addr.(Peer)
	}
	return out
}

// ServerOptions limit each RPC to the scope of its [Peer], by the same rules as [Conn]. Unlike Conn, they admit the RPCs that
// hand a write over to the client, so the server must never write an object itself.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(serveUnary), grpc.ChainStreamInterceptor(serveStream)}
}

func serveUnary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	s := PeerOf(ctx).Scope
	if adminrpc.Privileged(info.FullMethod) {
		s = Scope{}
	}
	return s.unary(info.FullMethod, request.(proto.Message), func(checked proto.Message) (proto.Message, error) {
		response, err := handle(ctx, checked)
		if err != nil {
			return nil, err
		}
		return proto.Clone(response.(proto.Message)), nil // a handler may share it with other clients
	})
}

var errExpired = hint.Wrap(hint.Code(statusError{codes.Unauthenticated, "the token for your namespaces has expired"}, "not_allowed"),
	"run the command again; with namespace permissions, a stream lasts at most 10 minutes")

func serveStream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	p := PeerOf(stream.Context())
	if err := p.admit(info.FullMethod); err != nil {
		return err
	}
	ctx, cancel := context.WithDeadlineCause(stream.Context(), p.Expires.Add(-time.Second), errExpired) // before the connection closes
	defer cancel()
	scoped := &serverStream{ServerStream: stream, context: func() context.Context { return ctx }, view: view{Scope: p.Scope}}
	err := handle(server, scoped)
	if errors.Is(context.Cause(ctx), errExpired) {
		return errExpired
	}
	return scoped.view.failure(err)
}

// serverStream relies on the generated handlers, which receive the request before they call the method.
type serverStream struct {
	grpc.ServerStream
	context func() context.Context
	view    view
}

// Context implements [grpc.ServerStream].
func (s *serverStream) Context() context.Context { return s.context() }

// RecvMsg implements [grpc.ServerStream].
func (s *serverStream) RecvMsg(into any) error {
	request := into.(proto.Message).ProtoReflect().New().Interface()
	err := s.ServerStream.RecvMsg(request)
	if err == nil {
		s.view.request, err = s.view.check(request)
	}
	if err == nil {
		proto.Merge(into.(proto.Message), s.view.request)
	}
	return err
}

// SendMsg implements [grpc.ServerStream]. It skips hidden messages.
func (s *serverStream) SendMsg(response any) error {
	if m := proto.Clone(response.(proto.Message)); s.view.filter(m.ProtoReflect()) {
		return s.ServerStream.SendMsg(m)
	}
	return nil
}
