package command

import (
	"bytes"
	"context"
	"fmt"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// Profile takes a runtime profile of the control plane or of a proxy's agent.
func Profile(ctx context.Context, conn grpc.ClientConnInterface, r *adminrpc.ProfileRequest) ([]byte, error) {
	response, err := adminrpc.NewProfilerClient(conn).Profile(ctx, r)
	if err != nil {
		return nil, err
	}
	data, err := unzip(bytes.NewReader(response.GetGzip()))
	if err != nil {
		return nil, fmt.Errorf("read the %s profile: %w", r.GetProfile(), err)
	}
	return data, nil
}
