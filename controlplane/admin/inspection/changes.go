package inspection

import (
	"context"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// ServiceChanges implements adminrpc.InspectionServer.
func (s *Server) ServiceChanges(ctx context.Context, q *adminrpc.ChangesRequest) (*adminrpc.ServiceChangesResponse, error) {
	return s.Changes(ctx, q), nil
}
