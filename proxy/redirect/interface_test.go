//go:build integration

package redirect

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// addAddress brings a link up with an address that is usable at once.
func addAddress(name, address string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	parsed, err := netlink.ParseAddr(address)
	if err != nil {
		return err
	}
	parsed.Flags = unix.IFA_F_NODAD
	return errors.Join(netlink.AddrAdd(link, parsed), netlink.LinkSetUp(link))
}

func TestKernelRedirectsEveryInterfaceUnlessExcluded(t *testing.T) {
	r := network(t)
	listen(t, "app", "0.0.0.0:8080")
	sidecar(t, Config{ExcludeInterfaces: []string{"net2"}})
	// The interfaces are added after the rules, as a hot-plugged one is.
	for _, c := range []struct{ link, subnet, inward, outward string }{
		{"net1", "10.1.0.", "inbound", "outbound"},
		{"net2", "10.2.0.", "app", "remote"},
	} {
		veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: c.link}, PeerName: c.link, PeerNamespace: netlink.NsFd(r.namespace)}
		if err := errors.Join(netlink.LinkAdd(veth), addAddress(c.link, c.subnet+"10/24")); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = netlink.LinkDel(veth) })
		var inward string
		r.do(t, func() error {
			if err := addAddress(c.link, c.subnet+"1/24"); err != nil {
				return err
			}
			listen(t, "remote", c.subnet+"1:8080")
			inward = ask(c.subnet+"10:8080", caller{})
			return nil
		})
		if outward := ask(c.subnet+"1:8080", caller{}); !strings.HasPrefix(inward, c.inward) || !strings.HasPrefix(outward, c.outward) {
			t.Errorf("%s: inbound reached %q and outbound %q, want %s and %s", c.link, inward, outward, c.inward, c.outward)
		}
	}
}

func TestKernelClosesLinkLocalIPv6(t *testing.T) {
	r := network(t)
	if err := errors.Join(addAddress("eth0", "fe80::10/64"), closeIPv6For(Config{})); err != nil {
		t.Fatal(err)
	}
	app, err := net.Listen("tcp6", "[::]:8080")
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	r.do(t, func() error {
		peer, lookup := netlink.LinkByName("peer")
		if failed := errors.Join(lookup, addAddress("peer", "fe80::1/64")); failed != nil {
			return failed
		}
		_, err = dial("tcp6", fmt.Sprintf("[fe80::10%%%d]:8080", peer.Attrs().Index), caller{})
		return nil
	})
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a connection to the pod's link-local address: %v, want it refused", err)
	}
}
