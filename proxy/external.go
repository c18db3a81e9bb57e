package proxy

import (
	"context"

	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/proxy/dns/external"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/proxy/redirect"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// wireExternal builds the part that tracks the names of ServiceEntries, if the proxy resolves external names.
func (a *Agent) wireExternal(state *store.Dir) {
	server, ok := a.cfg.Names.(*dns.Server)
	if !ok {
		return
	}
	nat := redirect.VIPNAT{Port: redirect.DefaultInboundPort + a.cfg.PortOffset}
	if !a.cfg.Unmarked {
		nat.Mark = bootstrap.Mark
	}
	a.external = server.TrackExternal(external.Config{Translate: nat.Set, Store: state, Log: a.cfg.Log})
}

func (a *Agent) updateExternal(state xds.State) {
	if a.external != nil {
		a.external.Update(state)
	}
}

func (a *Agent) runExternal(ctx context.Context) error {
	if a.external == nil {
		return nil
	}
	return a.external.Run(ctx)
}
