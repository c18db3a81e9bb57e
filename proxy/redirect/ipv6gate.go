package redirect

import (
	"net"
	"sync"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/types/known/anypb"
)

// This file reports a machine sidecar's outbound traffic policy to its nftables table. The sidecar carries only IPv4, so
// under REGISTRY_ONLY the table must reset IPv6 connections. The sidecar has no capability to edit the table. It sends a datagram
// to its own outbound port instead, which the table evaluates and drops.

// The lengths of the datagrams that open and close IPv6. A new table starts closed.
const GateOpen, GateClose = 2, 3

// IPv6Gate is the policy of one sidecar. It is safe for concurrent use.
type IPv6Gate struct {
	Port uint16 // the sidecar's outbound port

	mu   sync.Mutex // guards open, and orders the datagrams
	open bool
}

// Update reports whether the outbound listener passes unknown destinations through.
func (g *IPv6Gate) Update(outbound *anypb.Any) {
	var listener listenerv3.Listener
	var proxy tcpproxyv3.TcpProxy
	_ = outbound.UnmarshalTo(&listener) // without a listener, IPv6 is closed
	for _, f := range listener.GetDefaultFilterChain().GetFilters() {
		_ = f.GetTypedConfig().UnmarshalTo(&proxy) // it fails for other filters
	}
	g.mu.Lock()
	g.open = proxy.GetCluster() == "PassthroughCluster"
	g.mu.Unlock()
	g.Repeat()
}

// Repeat reports the policy again, for a table that was installed since. Call it regularly.
func (g *IPv6Gate) Repeat() {
	g.mu.Lock()
	defer g.mu.Unlock()
	length := GateClose
	if g.open {
		length = GateOpen
	}
	if conn, err := net.DialUDP("udp4", nil, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(g.Port)}); err == nil {
		defer conn.Close()
		_, _ = conn.Write(make([]byte, length)) // it fails, because the table drops the datagram
	}
}
