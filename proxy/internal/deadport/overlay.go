package deadport

import (
	"maps"
	"net/netip"
	"strings"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// noChain names no filter chain, so Envoy closes the connections for which the matcher selects it.
const noChain = "application-down"

// ports are the addresses of the application, by the port that clients dial, in decimal. A published value never changes.
type ports map[string]netip.AddrPort

// overlay reads and changes Envoy's configuration. It remembers its results, so that most updates cost no decoding.
type overlay struct {
	clusterVersion string
	found          ports

	listenerVersion string
	closed          *ports
	listener        []xds.Resource // empty if the control plane's stays
}

// ports returns those that have an Envoy cluster.
func (o *overlay) ports(state xds.State) (_ ports, changed bool) {
	version := state.Version(xds.ClusterType)
	if version == o.clusterVersion {
		return o.found, false
	}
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
	changed = !maps.Equal(found, o.found)
	o.clusterVersion, o.found = version, found
	return found, changed
}

// close changes only the inbound listener's matcher. Envoy would drain the connections of a filter chain that changes, and an
// application that shuts down gracefully still serves them.
func (o *overlay) close(state xds.State, closed *ports) xds.State {
	r, ok := state.Get(xds.ListenerType, mesh.InboundListener)
	if !ok || len(*closed) == 0 {
		return state
	}
	if r.Version != o.listenerVersion || closed != o.closed {
		o.listenerVersion, o.closed, o.listener = r.Version, closed, nil
		if changed, err := without(r, *closed); err == nil { // Envoy reports an invalid listener
			o.listener = []xds.Resource{changed}
		}
	}
	return state.Apply(xds.ListenerType, o.listener, nil)
}

func without(r xds.Resource, closed ports) (xds.Resource, error) {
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
