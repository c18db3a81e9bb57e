//go:build integration

package redirect

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestKernelIPv6IsOpenOnlyToTheSidecar(t *testing.T) {
	beside := network(t)
	if err := addAddress("eth0", "fd00::10/64"); err != nil {
		t.Fatal(err)
	}
	beside.do(t, func() error { return addAddress("peer", "fd00::1/64") })
	beside.do(t, func() error {
		l, err := net.Listen("tcp6", "[::]:15443")
		if err == nil {
			t.Cleanup(func() { _ = l.Close() })
		}
		return err
	})
	type identified struct {
		config         Config
		sidecar, other caller
	}
	cases := []identified{{Config{Mark: DefaultMark}, caller{mark: DefaultMark}, caller{mark: 1}}}
	if manyUsers() {
		cases = append(cases, identified{Config{User: 1337}, caller{user: 1337}, caller{user: 1338}})
	}
	for _, c := range cases {
		if err := closeIPv6For(c.config); err != nil {
			t.Fatal(err)
		}
		for by, want := range map[caller]error{c.sidecar: nil, c.other: syscall.ECONNREFUSED} {
			conn, err := dial("tcp6", "[fd00::1]:15443", by)
			if err == nil {
				err = conn.Close()
			}
			if !errors.Is(err, want) {
				t.Errorf("connection of %+v: got %v, want %v", by, err, want)
			}
		}
	}
}
