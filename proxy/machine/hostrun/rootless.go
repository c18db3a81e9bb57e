package hostrun

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine/workload"
)

// A user without privileges cannot add a veth to the host. The command then runs again in new user and network namespaces,
// where it can. The first process stays outside and creates sockets on request. A socket remains in the namespace that it
// was created in, so the second process relays the pod's TCP connections and DNS queries through them.

const (
	// rootlessEnv marks the second process. Its value is the machine's address.
	rootlessEnv = "ISTHMUS_ROOTLESS_ADDRESS"
	socketsFD   = 3
)

var errNeedsRoot = errors.New("creating the workload's network needs root")

// Privileged reports whether this process can run a workload itself. If not, use [Place.Reexec].
func Privileged() bool {
	_, second := os.LookupEnv(rootlessEnv)
	return second || hasCapabilities(unix.CAP_NET_ADMIN, unix.CAP_SYS_ADMIN)
}

func needsRoot(reason error) error {
	return hint.Wrap(hint.Code(fmt.Errorf("%w: %w", errNeedsRoot, reason), exit.CodeNotAllowed), "run the command with sudo")
}

// Reexec runs this process's command line again in a user namespace.
func (p *Place) Reexec() (workload.Program, error) {
	if p.source.Run == "" {
		return nil, needsRoot(errors.New("the control plane is on another machine"))
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("create a socket pair: %w", err)
	}
	theirs := os.NewFile(uintptr(pair[1]), "sockets")
	defer theirs.Close()
	go supplySockets(pair[0]) // until theirs is closed everywhere
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: os.Args, Env: append(os.Environ(), rootlessEnv+"="+new(hostNetwork).address().String()),
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, ExtraFiles: []*os.File{theirs},
		SysProcAttr: &syscall.SysProcAttr{
			Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWNET,
			UidMappings: []syscall.SysProcIDMap{{ContainerID: os.Geteuid(), HostID: os.Geteuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{ContainerID: os.Getegid(), HostID: os.Getegid(), Size: 1}},
			AmbientCaps: []uintptr{unix.CAP_NET_ADMIN, unix.CAP_SYS_ADMIN, unix.CAP_SETPCAP, unix.CAP_SYS_PTRACE},
		},
	}
	j, err := startJob(cmd, func() error { return nil })
	if err != nil {
		return nil, needsRoot(fmt.Errorf("user namespaces are not available: %w", err))
	}
	return j, nil
}

// supplySockets responds to each request, an address family and a socket type, with a new socket or with nothing.
func supplySockets(conn int) {
	defer unix.Close(conn)
	for request := make([]byte, 2); ; {
		if n, err := unix.Read(conn, request); errors.Is(err, unix.EINTR) {
			continue
		} else if n != len(request) {
			return
		}
		fd, err := unix.Socket(int(request[0]), int(request[1])|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			_, _ = unix.Write(conn, request) // a failure shows at the next read
			continue
		}
		_ = unix.Sendmsg(conn, request, unix.UnixRights(fd), nil, unix.MSG_NOSIGNAL)
		unix.Close(fd)
	}
}

// hostNetwork opens sockets in the machine's network. The zero value is for a process that is in it.
type hostNetwork struct {
	// sockets leads to supplySockets, and mu guards one request on it.
	sockets *net.UnixConn
	mu      sync.Mutex
	machine netip.Addr
}

func openHostNetwork() (*hostNetwork, error) {
	address, second := os.LookupEnv(rootlessEnv)
	if !second {
		return &hostNetwork{}, nil
	}
	f := os.NewFile(socketsFD, "sockets")
	defer f.Close()
	conn, err := net.FileConn(f)
	sockets, ok := conn.(*net.UnixConn)
	if !ok {
		return nil, hint.Wrap(fmt.Errorf("reach the host's network: %w", err), "unset "+rootlessEnv)
	}
	h := &hostNetwork{sockets: sockets}
	h.machine, _ = netip.ParseAddr(address) // invalid if the machine has none
	return h, os.Unsetenv(rootlessEnv)
}

func (h *hostNetwork) relayed() bool { return h.sockets != nil }

// address returns the machine's address, or the zero Addr.
func (h *hostNetwork) address() netip.Addr {
	if h.relayed() {
		return h.machine
	}
	address, _ := transport.PrimaryAddress()
	return publishable(address)
}

func (h *hostNetwork) dialer() *net.Dialer { return &net.Dialer{Control: h.control} }

func (h *hostNetwork) listen(port uint16) (net.Listener, error) {
	config := net.ListenConfig{Control: h.control}
	config.SetMultipathTCP(false)
	return config.Listen(context.Background(), "tcp4", fmt.Sprintf(":%d", port))
}

// control replaces a new socket with one from the host, before package net binds, connects or polls it.
func (h *hostNetwork) control(network, _ string, raw syscall.RawConn) error {
	if !h.relayed() {
		return nil
	}
	request := []byte{unix.AF_INET, unix.SOCK_STREAM}
	if strings.HasSuffix(network, "6") {
		request[0] = unix.AF_INET6
	}
	if strings.HasPrefix(network, "udp") {
		request[1] = unix.SOCK_DGRAM
	}
	host, err := h.socket(request)
	if err != nil {
		return fmt.Errorf("get a socket from the host: %w", err)
	}
	defer unix.Close(host)
	if request[1] == unix.SOCK_STREAM {
		err = unix.SetsockoptInt(host, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	}
	var replaced error
	controlled := raw.Control(func(fd uintptr) { replaced = unix.Dup3(host, int(fd), unix.O_CLOEXEC) })
	return errors.Join(err, controlled, replaced)
}

func (h *hostNetwork) socket(request []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, err := h.sockets.Write(request); err != nil {
		return 0, err
	}
	rights := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := h.sockets.ReadMsgUnix(make([]byte, len(request)), rights)
	if err != nil {
		return 0, err
	}
	if messages, _ := unix.ParseSocketControlMessage(rights[:n]); len(messages) == 1 {
		if fds, _ := unix.ParseUnixRights(&messages[0]); len(fds) == 1 {
			return fds[0], nil
		}
	}
	return 0, errors.New("none is available")
}

// relayOutbound returns a port at address. Connections that are redirected there continue from the host.
func (s *servers) relayOutbound(address netip.Addr, outside *hostNetwork) (uint16, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	l, err := config.Listen(context.Background(), "tcp4", netip.AddrPortFrom(address, 0).String())
	if err != nil {
		return 0, fmt.Errorf("relay the workload's connections: %w", err)
	}
	s.relay(l, func(ctx context.Context, client net.Conn) (net.Conn, error) {
		destination, err := originalDestination(client.(*net.TCPConn))
		if err != nil {
			return nil, err
		}
		return outside.dialer().DialContext(ctx, "tcp4", destination.String())
	})
	return uint16(l.Addr().(*net.TCPAddr).Port), nil
}

func originalDestination(conn *net.TCPConn) (netip.AddrPort, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return netip.AddrPort{}, err
	}
	var result *unix.IPv6Mreq // large enough for the sockaddr_in, for which package unix has no getter
	var failed error
	err = raw.Control(func(fd uintptr) { result, failed = unix.GetsockoptIPv6Mreq(int(fd), unix.SOL_IP, unix.SO_ORIGINAL_DST) })
	if err := errors.Join(err, failed); err != nil {
		return netip.AddrPort{}, err
	}
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte(result.Multiaddr[4:8])), binary.BigEndian.Uint16(result.Multiaddr[2:4])), nil
}
