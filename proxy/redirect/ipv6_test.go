//go:build integration

package redirect

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// TestKernelIPv6: nobody passes by the sidecar over IPv6, neither way; the pod's own processes still talk.
func TestKernelIPv6(t *testing.T) {
	beside := network(t)
	address := func(link, address string) error {
		l, err := netlink.LinkByName(link)
		if err != nil {
			return err
		}
		a, err := netlink.ParseAddr(address)
		if err != nil {
			return err
		}
		a.Flags = unix.IFA_F_NODAD
		return netlink.AddrAdd(l, a)
	}
	if err := address("eth0", "fd00::10/64"); err != nil {
		t.Fatal(err)
	}
	beside.do(t, func() error { return address("peer", "fd00::1/64") })
	serve := func() (net.Listener, error) {
		l, err := net.Listen("tcp6", "[::]:8080")
		if err == nil {
			t.Cleanup(func() { l.Close() })
		}
		return l, err
	}
	if _, err := serve(); err != nil {
		t.Fatal(err)
	}
	beside.do(t, func() error { _, err := serve(); return err })
	dial := func(address string) error {
		d := net.Dialer{Timeout: patience}
		conn, err := d.Dial("tcp6", address)
		if err == nil {
			conn.Close()
		}
		return err
	}
	inward := func() (err error) {
		beside.do(t, func() error { err = dial("[fd00::10]:8080"); return nil })
		return err
	}
	if err := errors.Join(dial("[fd00::1]:8080"), inward()); err != nil {
		t.Fatalf("before: %v", err)
	}
	if err := closeIPv6For(Config{}); err != nil {
		t.Fatal(err)
	}
	if err := dial("[fd00::1]:8080"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("outward: %v", err)
	}
	if err := inward(); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("inward: %v", err)
	}
	if err := errors.Join(dial("[::1]:8080"), dial("[fd00::10]:8080")); err != nil {
		t.Errorf("in the pod: %v", err)
	}
}
