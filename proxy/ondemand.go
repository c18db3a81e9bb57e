package proxy

import (
	"net"
	"path/filepath"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/proxy/ondemand"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/xds"
)

// wireLoader builds the part that loads a sidecar's hosts on demand, or reports those that an edge proxy uses. It returns nil
// for a gateway, and for a sidecar whose DNS server must be given every name.
func (a *Agent) wireLoader() xdsproxy.Demand {
	a.loader = ondemand.New(ondemand.Config{
		Dir: a.sockets.dir, Namespace: a.cfg.Namespace, External: a.external, IPv6: a.cfg.IPStack.HasIPv6(), Log: a.cfg.Log,
		HasEndpoints: a.envoy.Admin.HasEndpoints,
	})
	if a.edge = ondemand.NewEdge(); a.cfg.Kind == mesh.Edge {
		return a.edge
	}
	names, loads := a.cfg.Names.(interface{ SetLoader(dns.Loader) })
	if a.onDemand = a.cfg.Kind == mesh.Sidecar && loads; !a.onDemand {
		return nil
	}
	names.SetLoader(a.loader)
	return a.loader
}

func (a *Agent) listenLoader() (net.Listener, error) {
	if a.loopback != nil {
		return a.loader.ListenOn(*a.loopback)
	}
	return listen(filepath.Join(a.sockets.dir, xds.OnDemandSocket))
}
