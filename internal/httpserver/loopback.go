package httpserver

import (
	"net"
	"net/netip"
	"strings"
)

// This file knows whether a browser means this machine. A page of a stranger's can give its own name this machine's address, and
// read what its visitors' browsers are then answered: https://en.wikipedia.org/wiki/DNS_rebinding.

// IsLoopback tells whether a request's Host is an address, or localhost, and no name that somebody else gives away.
func IsLoopback(host string) bool {
	name, _, err := net.SplitHostPort(host)
	if err != nil {
		name = strings.Trim(host, "[]")
	}
	_, err = netip.ParseAddr(name)
	return err == nil || name == "localhost"
}
