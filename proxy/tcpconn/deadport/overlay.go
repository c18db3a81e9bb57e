package deadport

import (
	"net/netip"
	"slices"
	"strings"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// noChain names no filter chain, so Envoy closes the connections for which the matcher selects it.
const noChain = "application-down"

// ports are the addresses of the application, by the port that clients dial, in decimal. A published value never changes.
type ports map[string]netip.AddrPort

func (g *Guard) prepare(pass *rewrite.Pass) {
	if slices.ContainsFunc(pass.Changed[xds.ClusterType], func(name string) bool { return strings.HasPrefix(name, xdsname.InboundPrefix) }) {
		found := portsOf(pass.State)
		g.ports.Store(&found)
		g.updated.Ring()
	}
	if closed := g.closed.Load(); closed != g.applied {
		g.applied = closed
		pass.Redo(xds.ListenerType, mesh.InboundListener)
	}
}

// portsOf returns those that have an Envoy cluster.
func portsOf(state xds.State) ports {
	found := ports{}
	for r := range state.All(xds.ClusterType) {
		name, inbound := strings.CutPrefix(r.Name, xdsname.InboundPrefix)
		if !inbound {
			continue
		}
		c := &clusterv3.Cluster{}
		if r.Body.UnmarshalTo(c) != nil {
			continue
		}
		port, _, _ := strings.Cut(name, "|")
		for _, group := range c.GetLoadAssignment().GetEndpoints() {
			for _, e := range group.LbEndpoints {
				socket := e.GetEndpoint().GetAddress().GetSocketAddress()
				if ip, err := netip.ParseAddr(socket.GetAddress()); err == nil {
					found[port] = netip.AddrPortFrom(ip, uint16(socket.GetPortValue()))
				}
			}
		}
	}
	return found
}

// close changes only the inbound listener's matcher. Envoy would drain the connections of a filter chain that changes, and an
// application that shuts down gracefully still serves them.
func (g *Guard) close(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	closed := *g.applied
	if r.Name != mesh.InboundListener || len(closed) == 0 {
		return r, nil
	}
	l := &listenerv3.Listener{}
	if err := r.Body.UnmarshalTo(l); err != nil {
		return r, err
	}
	chain, err := anypb.New(wrapperspb.String(noChain))
	if err != nil {
		return r, err
	}
	byPort := l.GetFilterChainMatcher().GetMatcherTree().GetExactMatchMap().GetMap()
	for port := range closed {
		if choice := byPort[port]; choice != nil {
			choice.OnMatch = &matcherv3.Matcher_OnMatch_Action{Action: &xdscorev3.TypedExtensionConfig{Name: noChain, TypedConfig: chain}}
		}
	}
	return xds.New(r.Name, l)
}
