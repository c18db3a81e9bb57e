package agent

import (
	"net/netip"
	"os"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/internal/loopback"
	"isthmus.dev/isthmus/proxy/internal/xdsproxy"
)

// wireLoopback returns the rewrite that moves TCP to other clusters onto loopback. It returns nil for a proxy that does not or
// cannot use loopback connections.
func (a *Agent) wireLoopback() xdsproxy.Rewrite {
	if a.cfg.Kind == mesh.EastWest {
		return nil
	}
	// The resolver's port is reserved already, and the resolver has it only at 127.0.0.1.
	port := netip.MustParseAddrPort(mesh.ResolverAddress).Port() + a.cfg.PortOffset
	network := loopback.Network{Port: port, User: os.Geteuid(), Workers: a.cfg.Concurrency}
	if err := network.Check(); err != nil {
		a.cfg.Log.Warn("cannot use loopback connections; across clusters and on undeclared ports, a TCP reset arrives as a close", "err", err)
		return nil
	}
	a.loopback, a.egress = &network, loopback.NewEgress(network)
	return a.egress
}

// slotsConnected takes a message of the access log suspect.LogName.
func (a *Agent) slotsConnected(message *accesslogv3.StreamAccessLogsMessage) {
	if a.egress != nil {
		a.egress.NameSlots(message)
	}
	a.suspects.Connected(message)
}
