package tcpconn

import (
	"errors"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

// A protocol without a diag module stands for TCP on a kernel that lacks one.
func TestMissingModuleIsNotAClosedConnection(t *testing.T) {
	const experimental = 253 // RFC 3692
	nowhere := netip.MustParseAddrPort("127.0.0.1:0")
	for protocol, want := range map[byte]error{unix.IPPROTO_TCP: unix.ENOENT, experimental: unix.EOPNOTSUPP} {
		r := newRequest(nowhere, nowhere, ^uint32(0))
		r[1] = protocol
		if err := destroy(r); !errors.Is(err, want) {
			t.Errorf("protocol %d: got %v, want %v", protocol, err, want)
		}
	}
}
