package admin

import (
	"context"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/mesh"
)

// identifyCallers returns the server options that authorize privileged RPCs and attach their [audit.User].
func (c *Config) identifyCallers() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(peerCredentials{insecure.NewCredentials()}),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			ctx, err := c.admit(ctx, info.FullMethod, request)
			if err != nil {
				return nil, err
			}
			response, err := handle(ctx, request)
			if err == nil {
				err = checkCreator(ctx, response)
			}
			if origin := originOf(ctx); origin != nil && err == nil {
				localize(origin, response)
			}
			return response, err
		}),
		grpc.ChainStreamInterceptor(func(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			stream, err := c.admitStream(stream, info.FullMethod)
			if err != nil {
				return err
			}
			return handle(server, stream)
		}),
	}
}

func (c *Config) admit(ctx context.Context, method string, request any) (context.Context, error) {
	if p, ok := remoteFrom(ctx); ok {
		user, err := c.admitRemote(p, method, request)
		return audit.WithUser(ctx, user), err
	}
	if !adminrpc.Privileged(method) {
		return ctx, nil
	}
	if origin := originOf(ctx); origin != nil && origin.User != "" {
		return audit.WithUser(ctx, audit.User{Name: origin.User, Verified: true}), nil
	}
	if p, ok := peer.FromContext(ctx); ok {
		if local, ok := p.AuthInfo.(unixPeer); ok {
			return audit.WithUser(ctx, audit.User{Name: netlisten.UserName(local.uid), Verified: true}), nil
		}
	}
	id, caller := adminrpc.IdentityFrom(ctx), audit.User{Name: "unknown"}
	if id.User != "" {
		caller.Name = fmt.Sprintf("kubernetes:%.256s", id.User)
	}
	err := errors.New("the client sent no admin token")
	if id.Token != "" && c.Access.Review != nil {
		caller.Credential, err = c.Access.Review(ctx, id.Token)
	}
	if err != nil && c.Access.Required {
		c.Logger.Warn("admin request denied", "method", method, "user", caller.Name, "err", err)
		denied := status.Errorf(codes.PermissionDenied, "this command requires the Isthmus admin permission: %v", err)
		return nil, hint.Wrapf(hint.Code(denied, "not_allowed"),
			"use an isthmus CLI at least as new as the control plane, and ask an administrator to bind your user to Role isthmus-admin in namespace %s", mesh.SystemNamespace)
	}
	c.Logger.Info("admin request", "method", method, "user", caller.Name, "credential", caller.Credential)
	return audit.WithUser(ctx, caller), nil
}

// unixPeer is the process at the other end of a Unix socket, as the kernel reports it.
type unixPeer struct{ uid uint32 }

// AuthType implements credentials.AuthInfo.
func (unixPeer) AuthType() string { return "unix" }

// peerCredentials are plaintext credentials that report the peer of a Unix socket or of a [remoteConn].
type peerCredentials struct {
	credentials.TransportCredentials
}

// ServerHandshake implements credentials.TransportCredentials.
func (c peerCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if remote, ok := conn.(remoteConn); ok {
		return conn, remotePeer{remote}, nil
	}
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return c.TransportCredentials.ServerHandshake(conn)
	}
	uid, err := netlisten.PeerUser(socket)
	if err != nil {
		return nil, nil, fmt.Errorf("identify the admin client: %w", err)
	}
	return conn, unixPeer{uid: uid}, nil
}

// Clone implements credentials.TransportCredentials.
func (c peerCredentials) Clone() credentials.TransportCredentials { return c }
