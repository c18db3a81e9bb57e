package admin

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/profile"
	"isthmus.dev/isthmus/mesh"
)

// profileServer takes runtime profiles of this process and of the proxies' agents.
type profileServer struct {
	adminrpc.UnimplementedProfilerServer
	mesh *meshServer
}

// Profile implements adminrpc.ProfilerServer.
func (s *profileServer) Profile(ctx context.Context, r *adminrpc.ProfileRequest) (*adminrpc.ProfileResponse, error) {
	take, limit := s.ofControlPlane, uint32(profile.MaxSeconds)
	if r.GetName() != "" {
		take, limit = s.ofAgent, profile.MaxProxySeconds
	}
	if err := profile.Validate(r.GetProfile(), r.GetSeconds(), limit); err != nil {
		return nil, hint.Code(status.Error(codes.InvalidArgument, err.Error()), "invalid")
	}
	var zipped bytes.Buffer
	if err := take(ctx, r, &zipped); err != nil {
		return nil, err
	}
	return &adminrpc.ProfileResponse{Gzip: zipped.Bytes()}, nil
}

func (s *profileServer) ofControlPlane(ctx context.Context, r *adminrpc.ProfileRequest, to *bytes.Buffer) error {
	w := gzip.NewWriter(to)
	return errors.Join(profile.Write(ctx, w, r.GetProfile(), r.GetSeconds()), w.Close())
}

func (s *profileServer) ofAgent(ctx context.Context, r *adminrpc.ProfileRequest, to *bytes.Buffer) error {
	if s.mesh.config.Inspect == nil || s.mesh.config.Proxies == nil {
		return status.Error(codes.Unimplemented, "this control plane does not support proxy inspection")
	}
	proxy, err := s.mesh.proxy(mesh.WorkloadName{Namespace: r.GetNamespace(), Name: r.GetName()})
	if err != nil {
		return err
	}
	question := &workloadpb.Question{Profile: r.GetProfile(), ProfileSeconds: r.GetSeconds()}
	return s.mesh.config.Inspect(ctx, proxy, question, func(part []byte) error {
		_, err := to.Write(part)
		return err
	})
}
