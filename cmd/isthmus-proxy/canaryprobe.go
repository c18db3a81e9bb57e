package main

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

// This file is the program of the pod that `isthmus check` starts. It connects to a Service and verifies that the connection
// reaches the pod's sidecar with the cluster IP intact.
//
// The evidence is the kernel's socket table. The socket's own calls cannot show a bypass: socket-level load balancers such as
// Cilium's replace the address in connect(2) and restore it in getpeername(2).

// socketTable lists the TCP sockets of this network namespace; see proc_net_tcp(5).
const socketTable = "/proc/net/tcp"

// responseTimeout limits the wait for the Service's response, which a NetworkPolicy may drop.
const responseTimeout = 3 * time.Second

// runCanary connects to the TLS server at target, HOST:PORT, and returns a sentence about the result. sidecarPort is the port to which
// outbound connections are redirected.
func runCanary(ctx context.Context, target string, sidecarPort uint16) (string, error) {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "tcp", target)
	if err != nil {
		return "", hint.Wrap(fmt.Errorf("connect to %s: %w", target, err), "check that pods can reach the cluster's DNS server, and that the sidecar is running")
	}
	defer conn.Close()
	local, clusterIP := addressOf(conn.LocalAddr()), addressOf(conn.RemoteAddr())
	path := socketTable
	if clusterIP.Addr().Is6() {
		path += "6"
	}
	table, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	if err := verify(parseSockets(string(table)), local, clusterIP, sidecarPort); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	// Any response will do, and nothing is sent after the handshake, so the server's identity does not matter.
	if err := tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(ctx); err != nil {
		return fmt.Sprintf("the sidecar intercepted a request to cluster IP %s; the Service did not respond, which is expected if a policy restricts egress", clusterIP), nil
	}
	return fmt.Sprintf("a request to cluster IP %s passed through the sidecar", clusterIP), nil
}

func addressOf(a net.Addr) netip.AddrPort {
	at := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}

type socket struct{ local, remote netip.AddrPort }

// verify checks that the connection from local is addressed to clusterIP, and that its other end is the sidecar.
func verify(sockets []socket, local, clusterIP netip.AddrPort, sidecarPort uint16) error {
	var destination netip.AddrPort
	intercepted := false
	for _, s := range sockets {
		if s.local == local && destination != clusterIP {
			destination = s.remote
		}
		intercepted = intercepted || s.remote == local && s.local.Port() == sidecarPort
	}
	switch {
	case destination.IsValid() && destination != clusterIP:
		return hint.Wrap(fmt.Errorf("the node replaced cluster IP %s with %s before the sidecar saw it, so requests to Services bypass routing and mTLS", clusterIP, destination),
			"turn off socket load balancing in pods; for Cilium, set socketLB.hostNamespaceOnly=true and restart its agents")
	case !intercepted:
		return hint.Wrap(fmt.Errorf("a connection to cluster IP %s bypassed the sidecar", clusterIP),
			"check that nothing else rewrites the pod's nftables rules, and that the pod's runtime applies them; gVisor does not")
	}
	return nil
}

// parseSockets returns the addresses in a socket table, and ignores lines that have none.
func parseSockets(table string) []socket {
	var sockets []socket
	for line := range strings.Lines(table) {
		if fields := strings.Fields(line); len(fields) > 2 {
			if s := (socket{parseAddress(fields[1]), parseAddress(fields[2])}); s.local.IsValid() && s.remote.IsValid() {
				sockets = append(sockets, s)
			}
		}
	}
	return sockets
}

// parseAddress reads ADDRESS:PORT in hexadecimal. The kernel prints the address as 32-bit integers in host byte order.
func parseAddress(text string) netip.AddrPort {
	host, port, _ := strings.Cut(text, ":")
	raw, ipErr := hex.DecodeString(host)
	number, portErr := strconv.ParseUint(port, 16, 16)
	if ipErr != nil || portErr != nil || len(raw)%4 != 0 {
		return netip.AddrPort{}
	}
	for word := range slices.Chunk(raw, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	ip, _ := netip.AddrFromSlice(raw) // invalid for any other length
	return netip.AddrPortFrom(ip, uint16(number))
}
