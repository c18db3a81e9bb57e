package proxy

import (
	"net/netip"
	"os"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite/loopback"
)

// wireLoopback gives a sidecar's relay loopback connections, if the kernel can guard them.
func (a *Agent) wireLoopback() {
	if a.cfg.Kind != mesh.Sidecar {
		return
	}
	// The resolver's port is reserved already, and the resolver has it only at 127.0.0.1.
	port := netip.MustParseAddrPort(mesh.ResolverAddress).Port() + a.cfg.PortOffset
	network := loopback.Network{Port: port, User: os.Geteuid(), Workers: a.cfg.Concurrency}
	if err := network.Check(); err != nil {
		a.cfg.Log.Warn("cannot use loopback connections; on undeclared ports, a TCP reset arrives as a close", "err", err)
		return
	}
	a.loopback = &network
}
