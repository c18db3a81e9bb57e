package transport

import (
	"context"
	"fmt"
	"net"

	"google.golang.org/grpc"
)

// Serve runs a gRPC server until ctx ends. Streams live as long as their clients, so the end is not graceful: whoever is
// cut off connects again.
func Serve(ctx context.Context, server *grpc.Server, l net.Listener) error {
	defer server.Stop() // also where the listener ends first: the connections would live on
	defer context.AfterFunc(ctx, server.Stop)()
	if err := server.Serve(l); err != nil && ctx.Err() == nil {
		return fmt.Errorf("serve %s: %w", l.Addr(), err)
	}
	return nil
}
