//go:build integration

package redirect

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
)

func TestKernelIPv6FollowsPortExclusions(t *testing.T) {
	beside := network(t)
	if err := addAddress("eth0", "fd00::10/64"); err != nil {
		t.Fatal(err)
	}
	beside.do(t, func() error { return addAddress("peer", "fd00::1/64") })
	ports := []int{8080, 9090}
	for _, port := range ports {
		serve := func() error {
			l, err := net.Listen("tcp6", fmt.Sprint("[::]:", port))
			if err == nil {
				t.Cleanup(func() { _ = l.Close() })
			}
			return err
		}
		if err := serve(); err != nil {
			t.Fatal(err)
		}
		beside.do(t, serve)
	}
	reachable := func(host string) (open []int, err error) {
		for _, port := range ports {
			conn, err := net.DialTimeout("tcp6", fmt.Sprint(host, ":", port), patience)
			if err == nil {
				open, err = append(open, port), conn.Close()
			}
			if err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
				return nil, err
			}
		}
		return open, nil
	}
	for args, want := range map[string]string{
		"":                        "in [] out []",
		"--exclude-inbound=8080":  "in [8080] out []",
		"--exclude-outbound=9090": "in [] out [9090]",
		"--include-inbound=8080":  "in [9090] out []",
		"--include-inbound=8080 --exclude-inbound=8080":      "in [8080 9090] out []",
		"--include-outbound-ranges= --include-outbound=8080": "in [] out [9090]",
		"--include-outbound-ranges=10.96.0.0/12":             "in [] out []",
	} {
		pod, err := ParsePod(strings.Fields("--user=1337 " + args))
		if err == nil {
			err = pod.Install(nil, func(error) {})
		}
		if err != nil {
			t.Fatal(err)
		}
		var in []int
		beside.do(t, func() (err error) { in, err = reachable("[fd00::10]"); return err })
		out, err := reachable("[fd00::1]")
		if got := fmt.Sprint("in ", in, " out ", out); err != nil || got != want {
			t.Errorf("%q: open over IPv6: %s, want %s; error: %v", args, got, want, err)
		}
	}
}
