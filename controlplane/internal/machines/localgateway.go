package machines

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/internal/hint/wire"
	"isthmus.dev/isthmus/internal/transport"
	"isthmus.dev/isthmus/mesh"
)

// ServeLocalGateway gives processes of one user the identity of an east-west gateway, and nothing else, until ctx ends.
func (s *Service) ServeLocalGateway(ctx context.Context, socket string, uid uint32) error {
	listener, err := admin.Listen(ctx, socket)
	if err != nil {
		return err
	}
	if err := os.Chmod(socket, 0o666); err != nil {
		return errors.Join(fmt.Errorf("open %s to the gateway's user: %w", socket, err), listener.Close())
	}
	server := grpc.NewServer(wire.ServerOptions(s.config.Log)...)
	adminrpc.RegisterLocalGatewayServer(server, s)
	return transport.Serve(ctx, server, userListener{Listener: listener, uid: uid, log: s.config.Log})
}

// RegisterGateway implements adminrpc.LocalGatewayServer.
func (s *Service) RegisterGateway(ctx context.Context, r *adminpb.RegisterWorkloadRequest) (*adminpb.RegisterWorkloadResponse, error) {
	return s.register(ctx, &adminpb.RegisterWorkloadRequest{Kind: string(mesh.EastWest), Namespace: mesh.SystemNamespace, Name: r.GetName(), Zone: r.GetZone()}, admin.Owner{})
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
		uid, err := peerUser(conn.(*net.UnixConn))
		if err == nil && uid == l.uid {
			return conn, nil
		}
		l.log.Debug("denied a connection to the gateway socket", "uid", uid, "err", err)
		conn.Close()
	}
}

func peerUser(conn *net.UnixConn) (uint32, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var process *unix.Ucred
	var failed error
	err = raw.Control(func(fd uintptr) { process, failed = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := errors.Join(err, failed); err != nil {
		return 0, err
	}
	return process.Uid, nil
}
