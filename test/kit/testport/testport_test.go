package testport

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

// 500 random ports of this range would contain about ten duplicates.
func TestReservedPortsAreDistinct(t *testing.T) {
	seen := map[netip.AddrPort]bool{}
	for range 500 {
		address := Reserve(t)
		if seen[address] {
			t.Fatalf("%s was reserved twice", address)
		}
		seen[address] = true
	}
}

func TestPortStaysReservedWhileServersComeAndGo(t *testing.T) {
	address := Reserve(t)
	for range 2 {
		if _, err := net.Dial("tcp", address.String()); !errors.Is(err, unix.ECONNREFUSED) {
			t.Fatalf("connect without a server: %v, want connection refused", err)
		}
		if _, err := hold(int(address.Port())); !errors.Is(err, unix.EADDRINUSE) {
			t.Fatalf("reserve %s again: %v, want address in use", address, err)
		}
		server, err := net.Listen("tcp", address.String())
		if err != nil {
			t.Fatal(err)
		}
		client, err := net.Dial("tcp", address.String())
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(client.Close(), server.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
