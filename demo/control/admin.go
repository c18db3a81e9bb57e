package control

import (
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
)

// DialAdmin connects to an admin socket of the demo, whose paths are short. The
// connection is made with the first request.
func DialAdmin(socket string) (*grpc.ClientConn, error) {
	options := append(rpcerror.ClientOptions(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithAuthority("isthmus"))
	conn, err := grpc.NewClient("unix:"+socket, options...)
	if err != nil {
		return nil, fmt.Errorf("connect to the control plane at %s: %w", socket, err)
	}
	return conn, nil
}
