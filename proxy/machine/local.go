//go:build linux

package machine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Local is a control plane on this machine, by its run directory. Its user and root may register any workload without a token.
// The user that its --gateway-user names may register an east-west gateway.
type Local string

const localHint = "run this as the control plane's user, or enroll the machine; a gateway may also run as the user in the control plane's --gateway-user"

// Register implements Registrar.
func (l Local) Register(ctx context.Context, request *adminpb.RegisterWorkloadRequest) ([]byte, error) {
	w, gateway := proto.CloneOf(request), request.GetKind() == string(mesh.EastWest)
	if w.Address == "" && !gateway {
		ip, err := transport.PrimaryAddress()
		if err != nil {
			return nil, hint.Wrap(err, "specify the address with --address")
		}
		w.Address = ip.String()
	}
	var response *adminpb.RegisterWorkloadResponse
	err := l.call(ctx, "admin.sock", func(conn *grpc.ClientConn) (err error) {
		response, err = adminrpc.NewMeshClient(conn).RegisterWorkload(ctx, w)
		return err
	})
	if gateway && errors.Is(err, fs.ErrPermission) {
		err = l.call(ctx, adminrpc.GatewaySocket, func(conn *grpc.ClientConn) (err error) {
			response, err = adminrpc.NewLocalGatewayClient(conn).RegisterGateway(ctx, w)
			return err
		})
		if status.Code(err) == codes.Unavailable || hint.CodeOf(err) == exit.CodeUnreachable { // it closes other users' connections
			err = hint.Wrap(err, localHint)
		}
	}
	return response.GetToken(), err
}

// Deregister implements Registrar.
func (l Local) Deregister(ctx context.Context, namespace, name string) error {
	return l.call(ctx, "admin.sock", func(conn *grpc.ClientConn) error {
		_, err := adminrpc.NewMeshClient(conn).DeregisterWorkload(ctx, &adminpb.DeregisterWorkloadRequest{Namespace: namespace, Name: name})
		return err
	})
}

func (l Local) call(ctx context.Context, socket string, rpc func(*grpc.ClientConn) error) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(string(l), socket))
	if err == nil {
		return over(conn, rpc)
	}
	err = fmt.Errorf("connect to this machine's control plane: %w", err)
	if errors.Is(err, fs.ErrPermission) {
		return hint.Wrap(hint.Code(err, exit.CodeNotAllowed), localHint)
	}
	return hint.Wrap(hint.Code(err, exit.CodeUnreachable), "start the control plane; if it runs on another machine, enroll this one with: isthmus machine enroll")
}
