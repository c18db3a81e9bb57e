package admin

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/hint"
)

// patience is for how long a question waits for a control plane that has just started.
const patience = 5 * time.Second

// aboutState tells whether a method is answered from the state. What had not been read of it yet would be answered as not being there. Check says how
// far it is.
func aboutState(method string) bool {
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	if service == adminrpc.Inspection_ServiceDesc.ServiceName {
		return true
	}
	return (service == adminrpc.Mesh_ServiceDesc.ServiceName || service == adminrpc.Config_ServiceDesc.ServiceName) && method != adminrpc.Mesh_Check_FullMethodName
}

// whole waits until everything has been read that a method is answered from.
func (c *Config) whole(ctx context.Context, method string) error {
	if !aboutState(method) || c.State.Snapshot().Ready {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	for !c.State.Snapshot().Ready {
		select {
		case <-look.C:
		case <-ctx.Done():
			err := hint.Code(status.Error(codes.Unavailable, "the control plane is still loading its state"), "starting")
			return hint.Wrap(err, "retry in a few seconds; isthmus check shows what it is waiting for")
		}
	}
	return nil
}

// afterWhole are the interceptors that have every method wait for that.
func (c *Config) afterWhole() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			if err := c.whole(ctx, info.FullMethod); err != nil {
				return nil, err
			}
			return handle(ctx, request)
		}),
		grpc.ChainStreamInterceptor(func(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			if err := c.whole(stream.Context(), info.FullMethod); err != nil {
				return err
			}
			return handle(server, stream)
		}),
	}
}
