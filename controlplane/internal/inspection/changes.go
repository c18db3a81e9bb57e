package inspection

import (
	"context"

	"isthmus.dev/isthmus/internal/rpc/changesync"
	"isthmus.dev/isthmus/internal/rpc/inspectadmin"
)

// ServiceChanges implements inspectadmin.InspectionServer.
func (s *Server) ServiceChanges(ctx context.Context, q *changesync.ChangesRequest) (*inspectadmin.ServiceChangesResponse, error) {
	return s.Changes(ctx, q), nil
}
