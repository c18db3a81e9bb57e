package machines

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/controlplane/machines/registration"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/mesh"
)

// ListenLocalGateway opens a socket that accepts only the processes of one user.
func ListenLocalGateway(ctx context.Context, socket string, uid uint32, log *slog.Logger) (net.Listener, error) {
	listener, err := netlisten.Private(socket)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(socket, 0o666); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s to the gateway's user: %w", socket, err), listener.Close())
	}
	return userListener{Listener: listener, uid: uid, log: log}, nil
}

// ServeLocalGateway gives a listener's clients the identity of an east-west gateway, and nothing else, until ctx ends.
func (s *Service) ServeLocalGateway(ctx context.Context, listener net.Listener) error {
	server := grpc.NewServer(rpcerror.ServerOptions(s.config.Log)...)
	adminrpc.RegisterLocalGatewayServer(server, s)
	return transport.Serve(ctx, server, listener)
}

// RegisterGateway implements adminrpc.LocalGatewayServer.
func (s *Service) RegisterGateway(ctx context.Context, r *adminpb.RegisterWorkloadRequest) (*adminpb.RegisterWorkloadResponse, error) {
	if err := s.shares.pace(""); err != nil {
		return nil, err
	}
	return s.register(ctx, &adminpb.RegisterWorkloadRequest{Kind: string(mesh.EastWest), Namespace: mesh.SystemNamespace, Name: r.GetName(), Zone: r.GetZone()}, registration.Machine{})
}

// userListener accepts only the connections of one user.
type userListener struct {
	net.Listener // of a Unix socket
	uid          uint32
	log          *slog.Logger
}

func (l userListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		uid, err := netlisten.PeerUser(conn.(*net.UnixConn))
		if err == nil && uid == l.uid {
			return conn, nil
		}
		l.log.Debug("denied a connection to the gateway socket", "uid", uid, "err", err)
		conn.Close()
	}
}
