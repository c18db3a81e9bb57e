package loopback

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Source is the address from which the agent connects through a Gate. It proves nothing: any process can bind to it.
const Source = "127.0.0.7"

const (
	// dialTimeout ends a connection attempt while Envoy accepts nothing.
	dialTimeout = 10 * time.Second
	// acceptPause follows a failed accept, as when the file descriptors have run out.
	acceptPause = 50 * time.Millisecond
)

// The key travels in a Record Route option that is already full, so the kernel leaves it unchanged (RFC 791, section 3.1).
const (
	optionHeader = "\x01\x07\x0b\x0c" // No Operation; then the option's type, length and pointer
	// keyOffset is where classic BPF finds the key: SKF_NET_OFF (linux/filter.h), the fixed IPv4 header and optionHeader.
	keyOffset = 0xfff00000 + 20 + uint32(len(optionHeader))
)

// Gate is an address at which Envoy gets only the connections of [Gate.Dial].
//
// The agent listens there first, and resets whatever it gets. Envoy's sockets join the agent's in a SO_REUSEPORT group, as only
// those of the same user can. The group's program selects one of them for a SYN with the key, and the agent's for any other.
type Gate struct {
	Address  netip.AddrPort
	key      [8]byte
	sink     net.Listener
	refusing sync.WaitGroup
}

// OpenGate reserves an address for a listener of Envoy, which must have reuse_port.
func (n Network) OpenGate() (*Gate, error) {
	g := &Gate{Address: n.newAddress()}
	_, _ = rand.Read(g.key[:]) // never fails
	config := net.ListenConfig{Control: control(func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })}
	config.SetMultipathTCP(false)
	var err error
	if g.sink, err = config.Listen(context.Background(), "tcp4", g.Address.String()); err != nil {
		return nil, fmt.Errorf("listen on loopback: %w", err)
	}
	raw, err := g.sink.(*net.TCPListener).SyscallConn()
	if err == nil {
		err = control(func(fd int) error { return g.steer(fd, max(1, n.Workers)) })("", "", raw)
	}
	if err != nil {
		g.Close()
		return nil, fmt.Errorf("attach a steering program to %s: %w", g.Address, err)
	}
	g.refusing.Go(g.refuse)
	return g, nil
}

// steer relies on the kernel numbering a group's sockets in the order in which they listen. Envoy has one for each worker.
func (g *Gate) steer(fd, workers int) error {
	raw, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: keyOffset, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(g.key[:]), SkipFalse: 2},
		bpf.LoadAbsolute{Off: keyOffset + 4, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(g.key[4:]), SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadExtension{Num: bpf.ExtRand},
		bpf.ALUOpConstant{Op: bpf.ALUOpMod, Val: uint32(workers)},
		bpf.ALUOpConstant{Op: bpf.ALUOpAdd, Val: 1},
		bpf.RetA{},
	})
	if err != nil {
		return err
	}
	filter := make([]unix.SockFilter, len(raw))
	for i, r := range raw {
		filter[i] = unix.SockFilter{Code: r.Op, Jt: r.Jt, Jf: r.Jf, K: r.K}
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_REUSEPORT_CBPF, program)
}

func (g *Gate) refuse() {
	for {
		switch c, err := g.sink.Accept(); {
		case err == nil:
			reset(c)
		case errors.Is(err, net.ErrClosed):
			return
		default:
			time.Sleep(acceptPause)
		}
	}
}

// control adapts a function that sets socket options to package net.
func control(set func(fd int) error) func(_, _ string, raw syscall.RawConn) error {
	return func(_, _ string, raw syscall.RawConn) error {
		var failed error
		err := raw.Control(func(fd uintptr) { failed = set(int(fd)) })
		return errors.Join(err, failed)
	}
}

// Dial connects to Envoy's listener.
func (g *Gate) Dial() (net.Conn, error) { return g.dial(g.Address.String()) }

func (g *Gate) dial(address string) (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(Source)}, Timeout: dialTimeout, KeepAlive: -1}
	dialer.Control = control(func(fd int) error {
		return errors.Join(
			unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1),
			unix.SetsockoptString(fd, unix.IPPROTO_IP, unix.IP_OPTIONS, optionHeader+string(g.key[:])))
	})
	return dialer.Dial("tcp4", address)
}

// Close must wait until Envoy has exited, because its listener then accepts every client.
func (g *Gate) Close() {
	_ = g.sink.Close() // fails only the second time
	g.refusing.Wait()
}
