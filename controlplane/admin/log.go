package admin

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/loglevel"
)

// programServer answers about the control plane as a program.
type programServer struct {
	adminrpc.UnimplementedProgramServer
	levels *loglevel.Levels
}

// LogLevels shows what each subsystem logs, and changes it before.
func (s *programServer) LogLevels(_ context.Context, r *adminpb.LogLevelsRequest) (*adminpb.LogLevelsResponse, error) {
	if err := s.levels.Set(r.GetLevels()); err != nil {
		return nil, hint.Code(status.Error(codes.InvalidArgument, err.Error()), "invalid")
	}
	return &adminpb.LogLevelsResponse{Levels: s.levels.All()}, nil
}
