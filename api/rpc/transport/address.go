// Package transport is how proxies and their control plane reach each other: by a Unix socket or by TCP, with the same TLS
// on top (trust/anchor). It knows nothing of who they are.
//
//	address.go   where the other end is, and how it is dialled
//	connect.go   how one of several replicas is chosen
//	listener.go  a listening end that a flood of connections does not exhaust
package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
)

// maxSocketPath is what sockaddr_un holds, without its final NUL (unix(7)).
const maxSocketPath = 107

// ReadBuffer is how much of a gRPC connection is read at a time, in bytes. Those who connect are many and silent most of the time: 32 KiB for
// each of them is gRPC's default, and TLS has each record in memory already.
const ReadBuffer = 4 << 10

// The kernel finds out that the machine at the other end is gone after about 20 s, without any help of the process there:
// one that is frozen for a while stays connected, as it does on a Unix socket.
const deadAfter = 20 * time.Second

var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 5 * time.Second, Count: 3}

// Address is where a control plane is found by its proxies: unix:///path, or one or more host:port with commas between them.
// The zero Address is none.
type Address struct {
	network, at string
	mark        uint32
}

const unixScheme = "unix://"

// Unix is the address of a socket, whose path is absolute.
func Unix(path string) Address { return Address{network: "unix", at: path} }

// Parse reads an address as String writes it.
func Parse(text string) (Address, error) {
	const fix = "use unix:///path/to/socket or HOST:PORT; for several replicas, HOST:PORT,HOST:PORT"
	if path, ok := strings.CutPrefix(text, unixScheme); ok {
		if !filepath.IsAbs(path) || len(path) > maxSocketPath {
			return Address{}, hint.Wrap(fmt.Errorf("address %q: the socket path must be absolute and at most %d bytes long", text, maxSocketPath), fix)
		}
		return Unix(path), nil
	}
	endpoints := strings.Split(text, ",")
	for i, endpoint := range endpoints {
		endpoints[i] = strings.TrimSpace(endpoint)
		switch host, ok := splitHostPort(endpoints[i]); {
		case ok && host != "":
		case len(endpoints) > 1:
			return Address{}, hint.Wrap(fmt.Errorf("%q in the address list %q is not HOST:PORT", endpoint, text), fix)
		default:
			return Address{}, hint.Wrap(fmt.Errorf("address %q is neither a Unix socket nor HOST:PORT", text), fix)
		}
	}
	return Address{network: "tcp", at: strings.Join(endpoints, ",")}, nil
}

// Endpoints returns each host:port of the address. A Unix socket has none.
func (a Address) Endpoints() []string {
	if a.network != "tcp" {
		return nil
	}
	return strings.Split(a.at, ",")
}

func splitHostPort(text string) (host string, ok bool) {
	host, port, err := net.SplitHostPort(text)
	n, portErr := strconv.ParseUint(port, 10, 16)
	return host, err == nil && portErr == nil && n > 0
}

// CheckListen says why ListenTCP could never listen there. Without a host it is every address of the machine.
func CheckListen(at string) error {
	if _, ok := splitHostPort(at); !ok {
		return hint.Wrap(fmt.Errorf("address %q is not HOST:PORT", at), "use HOST:PORT, or :PORT to listen on all interfaces")
	}
	return nil
}

func (a Address) String() string {
	if a.network == "unix" {
		return unixScheme + a.at
	}
	return a.at
}

// Marked gives the same address, with SO_MARK on the connections that are dialled to it; 0: none. A sidecar's agent needs
// it, or its own connections would be redirected to the Envoy that it has no configuration for yet. Setting a mark takes
// the capability CAP_NET_ADMIN.
func (a Address) Marked(mark uint32) Address {
	a.mark = mark
	return a
}

// dial connects to one endpoint, or to the socket.
func (a Address) dial(ctx context.Context, at string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: keepAlive}
	if a.network == "tcp" {
		d.Control = func(_, _ string, raw syscall.RawConn) error { return setOptions(raw, a.mark) }
	}
	return d.DialContext(ctx, a.network, at)
}

// setOptions prepares a TCP socket, connecting or listening; accepted ones inherit them (tcp(7)).
func setOptions(raw syscall.RawConn, mark uint32) error {
	var failed error
	err := raw.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadAfter.Milliseconds()))
		if mark != 0 {
			failed = errors.Join(failed, unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, int(mark)))
		}
	})
	return errors.Join(err, failed)
}

// ListenTCP listens on host:port or :port.
func ListenTCP(ctx context.Context, at string) (net.Listener, error) {
	config := net.ListenConfig{
		KeepAliveConfig: keepAlive,
		Control:         func(_, _ string, raw syscall.RawConn) error { return setOptions(raw, 0) },
	}
	l, err := config.Listen(ctx, "tcp", at)
	if err != nil {
		return nil, hint.Wrapf(fmt.Errorf("listen on %s: %w", at, err), "choose a local address and a free port (ss -ltn lists the ports in use)")
	}
	return l, nil
}
