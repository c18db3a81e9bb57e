package members

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

// Has reports whether a cluster is another member.
func (s *Set) Has(name mesh.ClusterName) bool {
	trust := s.config.Trust()
	if trust == nil || name == trust.Self {
		return false
	}
	_, ok := s.index.Member(trust, name)
	return ok
}

// admit denies an RPC unless another member sent it. A connection can outlive a membership.
func (s *Set) admit(ctx context.Context) error {
	peer, ok := tunnel.PeerCluster(ctx)
	if !ok {
		return status.Error(codes.Unauthenticated, "a member certificate is required")
	}
	if !s.Has(peer) {
		return status.Errorf(codes.PermissionDenied, "cluster %q is not another member of this federation", peer)
	}
	return nil
}

// Guard makes a gRPC server serve only other members. The unary methods that are exempt check their callers themselves.
func (s *Set) Guard(exempt func(fullMethod string) bool) []grpc.ServerOption {
	unary := func(ctx context.Context, request any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if err := s.admit(ctx); err != nil && !exempt(info.FullMethod) {
			return nil, err
		}
		return next(ctx, request)
	}
	streaming := func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if err := s.admit(stream.Context()); err != nil {
			return err
		}
		return next(server, stream)
	}
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(unary), grpc.ChainStreamInterceptor(streaming)}
}

// Budget limits one kind of request from all members to half a CPU. Make it with a capacity of 1.
type Budget chan struct{}

// Spend waits for its turn and runs f for the calling member. The next turn comes after as long again as f took.
func Spend[R any](ctx context.Context, b Budget, f func(caller mesh.ClusterName) (R, error)) (none R, _ error) {
	select {
	case b <- struct{}{}:
	case <-ctx.Done():
		return none, ctx.Err()
	}
	began := time.Now()
	defer func() { time.AfterFunc(time.Since(began), func() { <-b }) }()
	caller, _ := tunnel.PeerCluster(ctx)
	return f(caller)
}
