package sockdiag

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// A protocol without a diag module stands for TCP on a kernel that lacks one.
func TestMissingModuleIsNotAClosedConnection(t *testing.T) {
	const experimental = 253 // RFC 3692
	nowhere := netip.MustParseAddrPort("127.0.0.1:0")
	for protocol, want := range map[byte]error{unix.IPPROTO_TCP: unix.ENOENT, experimental: unix.EOPNOTSUPP} {
		request, err := encode(nowhere, nowhere)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		request[1] = protocol
		if err := end(conn, request); !errors.Is(err, want) {
			t.Errorf("protocol %d: got %v, want %v", protocol, err, want)
		}
	}
}
