package federation

import (
	"context"
	"crypto/x509"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/authority"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

const (
	istioRootsTimeout  = 5 * time.Second
	maxIstioRootsBytes = 64 << 10
)

// askIstioRoots implements [authority.Certifier.IstioRoots].
func (c *Core) askIstioRoots(ctx context.Context, others []mesh.ClusterName) authority.IstioRoots {
	parse := func(r *peerrpc.ListIstioRootsResponse) []*x509.Certificate {
		return (&istiotrust.Setting{Roots: r.GetRoots()[:min(len(r.GetRoots()), istiotrust.MaxRoots)]}).Certificates()
	}
	request := &peerrpc.ListIstioRootsRequest{}
	out := members.Ask(ctx, c.members, others, istioRootsTimeout,
		func(ctx context.Context, conn grpc.ClientConnInterface) ([]*x509.Certificate, error) {
			r, err := peerrpc.NewIstioClient(conn).ListIstioRoots(ctx, request, grpc.MaxCallRecvMsgSize(maxIstioRootsBytes))
			return parse(r), err
		})
	if own, err := (&istioServer{core: c}).ListIstioRoots(ctx, request); err == nil {
		self, _ := c.Membership().Self()
		out[self] = parse(own)
	}
	return out
}

// istioServer implements peerrpc.IstioServer.
type istioServer struct {
	peerrpc.UnimplementedIstioServer
	core *Core
}

// ListIstioRoots responds to the authority cluster.
func (s *istioServer) ListIstioRoots(context.Context, *peerrpc.ListIstioRootsRequest) (*peerrpc.ListIstioRootsResponse, error) {
	if s.core.config.IstioRoots == nil {
		return &peerrpc.ListIstioRootsResponse{}, nil
	}
	roots, known := s.core.config.IstioRoots()
	if !known {
		return nil, status.Error(codes.Unavailable, "the control plane has not read MeshSettings yet")
	}
	return &peerrpc.ListIstioRootsResponse{Roots: roots}, nil
}
