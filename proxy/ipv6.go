package proxy

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/redirect"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// wireIPv6 makes a machine's nftables table follow the outbound traffic policy. It returns a subscriber, and Config.Captured
// for the health check. A pod rejects or redirects IPv6 under any policy.
func wireIPv6(cfg Config) (update func(xds.State), captured func() error) {
	if cfg.Captured == nil {
		return func(xds.State) {}, nil
	}
	gate := &redirect.IPv6Gate{Port: redirect.DefaultOutboundPort + cfg.PortOffset}
	version := ""
	update = func(state xds.State) {
		if r, _ := state.Get(xds.ListenerType, xdsname.OutboundListener); r.Version != version {
			version = r.Version
			gate.Update(r.Body)
		}
	}
	return update, func() error {
		defer gate.Repeat() // so a table that was found has the policy
		return cfg.Captured()
	}
}

// dialsIPv6 returns a function that reports whether Envoy may have IPv6 connections. A gateway is not told its cluster's stack.
func (a *Agent) dialsIPv6() func() bool {
	toPods := a.cfg.IPStack.HasIPv6() || a.cfg.Kind != mesh.Sidecar && a.cfg.Projected != "" && a.families.Usable()
	return func() bool { return toPods || a.families.Dialed() }
}
