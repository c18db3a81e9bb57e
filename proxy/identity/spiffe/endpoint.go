package spiffe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// securityHeader is what a client has to send with every call, as "true": a request that somebody was made to send, by a
// link to this socket perhaps, does not have it (SPIFFE_Workload_Endpoint.md, section 6).
const securityHeader = "workload.spiffe.io"

// maxConnections bounds the connections of all clients together: one for each stream, and some whose streams have ended.
const maxConnections = 2 * maxStreams

// user is who is at the other end of a connection, by the kernel's word.
type user int

// AuthType implements credentials.AuthInfo.
func (user) AuthType() string { return "unix" }

// admit refuses calls of other users, and those without the security header. The socket's mode keeps out other users but
// for root, and nobody who was handed a descriptor.
func admit(ctx context.Context, uid int) error {
	if h := metadata.ValueFromIncomingContext(ctx, securityHeader); len(h) != 1 || h[0] != "true" {
		return status.Errorf(codes.InvalidArgument, "security header missing from request: clients of the SPIFFE workload API send %s: true", securityHeader)
	}
	p, ok := peer.FromContext(ctx)
	if !ok {
		return status.Error(codes.PermissionDenied, "request has no peer information")
	}
	if who, ok := p.AuthInfo.(user); !ok || int(who) != uid && uid != Anybody {
		return status.Errorf(codes.PermissionDenied, "no identity is issued to user %v: this workload runs as user %d", p.AuthInfo, uid)
	}
	return nil
}

// endpoint are the credentials of a server on a Unix socket: they tell a client's user, and bound the connections.
type endpoint struct{ open atomic.Int64 }

// ServerHandshake implements credentials.TransportCredentials. Nothing is sent.
func (e *endpoint) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	who, err := userOf(conn)
	if err != nil {
		return nil, nil, fmt.Errorf("identify the connecting process: %w", err)
	}
	if e.open.Add(1) > maxConnections {
		e.open.Add(-1)
		return nil, nil, fmt.Errorf("the limit of %d open connections is reached", maxConnections)
	}
	return &counted{Conn: conn, close: sync.OnceValue(func() error {
		e.open.Add(-1)
		return conn.Close()
	})}, who, nil
}

// userOf asks the kernel who connected (SO_PEERCRED, unix(7)).
func userOf(conn net.Conn) (user, error) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return 0, errors.New("not a socket")
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, err
	}
	var who *unix.Ucred
	var failed error
	err = raw.Control(func(fd uintptr) { who, failed = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := errors.Join(err, failed); err != nil {
		return 0, err
	}
	return user(who.Uid), nil
}

// ClientHandshake implements credentials.TransportCredentials; there is no client here.
func (*endpoint) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("for servers only")
}

// Info implements credentials.TransportCredentials.
func (*endpoint) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: user(0).AuthType()}
}

// Clone implements credentials.TransportCredentials; what is counted is shared.
func (e *endpoint) Clone() credentials.TransportCredentials { return e }

// OverrideServerName implements credentials.TransportCredentials.
func (*endpoint) OverrideServerName(string) error { return errors.New("for servers only") }

// counted is a connection that is counted out when it is closed.
type counted struct {
	net.Conn
	close func() error
}

// Close closes the connection, once.
func (c *counted) Close() error { return c.close() }
