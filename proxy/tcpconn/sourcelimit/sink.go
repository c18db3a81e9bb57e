package sourcelimit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// sink is a listening socket in Envoy's SO_REUSEPORT group that never accepts, so the kernel drops the SYNs sent to it.
// The kernel numbers a group's sockets in the order in which they listen (socket(7)): the sink is the last one for as
// long as Envoy's sockets stay the same.
type sink struct {
	fd    int
	ipv6  bool
	inode uint32
	after []uint32 // the inodes of Envoy's sockets
}

func openSink(at netip.AddrPort, envoy []uint32) (*sink, error) {
	port, ipv6 := at.Port(), at.Addr().Is6()
	family, address := unix.AF_INET, unix.Sockaddr(&unix.SockaddrInet4{Port: int(port)})
	if ipv6 {
		family, address = unix.AF_INET6, &unix.SockaddrInet6{Port: int(port)}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open a socket for port %d: %w", port, err)
	}
	var stat unix.Stat_t
	err = errors.Join(unix.Fstat(fd, &stat), unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1))
	if err == nil && ipv6 { // as Envoy's sockets, or it would not join their group
		err = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 1)
	}
	if err == nil {
		err = unix.Bind(fd, address)
	}
	if err == nil {
		err = unix.Listen(fd, 0)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("share port %d with Envoy: %w", port, err)
	}
	return &sink{fd: fd, ipv6: ipv6, inode: uint32(stat.Ino), after: envoy}, nil
}

// sourceAddress is where classic BPF finds the IPv4 source address: SKF_NET_OFF (linux/filter.h) plus 12.
const sourceAddress = 0xfff00000 + 12

// sourceNetwork is where it finds the first 64 bits of the IPv6 source address.
const sourceNetwork = 0xfff00000 + 8

// match returns the instructions that choose the sink for the sources of its IP family.
func (s *sink) match(sources []netip.Addr) []bpf.Instruction {
	toSink := bpf.RetConstant{Val: uint32(len(s.after))}
	program := []bpf.Instruction{bpf.LoadAbsolute{Off: sourceAddress, Size: 4}}
	if s.ipv6 {
		program = nil
	}
	for _, source := range sources {
		switch raw := source.AsSlice(); {
		case source.Is6() != s.ipv6:
		case s.ipv6:
			program = append(program,
				bpf.LoadAbsolute{Off: sourceNetwork, Size: 4},
				bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(raw), SkipFalse: 3},
				bpf.LoadAbsolute{Off: sourceNetwork + 4, Size: 4},
				bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(raw[4:]), SkipFalse: 1},
				toSink)
		default:
			program = append(program, bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(raw), SkipFalse: 1}, toSink)
		}
	}
	return program
}

// attract sends the new connections of sources to the sink, and all others to one of Envoy's sockets.
func (s *sink) attract(sources []netip.Addr) error {
	own := uint32(len(s.after))
	program := append(s.match(sources), bpf.LoadExtension{Num: bpf.ExtRand}, bpf.ALUOpConstant{Op: bpf.ALUOpMod, Val: own}, bpf.RetA{})
	raw, err := bpf.Assemble(program)
	if err != nil {
		return fmt.Errorf("assemble the steering program: %w", err)
	}
	filter := make([]unix.SockFilter, len(raw))
	for i, r := range raw {
		filter[i] = unix.SockFilter{Code: r.Op, Jt: r.Jt, Jf: r.Jf, K: r.K}
	}
	err = unix.SetsockoptSockFprog(s.fd, unix.SOL_SOCKET, unix.SO_ATTACH_REUSEPORT_CBPF, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	if err != nil {
		return fmt.Errorf("attach the steering program: %w", err)
	}
	return nil
}

// close leaves the program attached. That is harmless: where it names a socket that is gone, the kernel picks another.
func (s *sink) close() { _ = unix.Close(s.fd) }
