package xdsproxy

import (
	"bytes"
	"fmt"
	"net/netip"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// MaxPortOffset keeps the resolver's port below 16384, so that its encoding keeps its length.
const MaxPortOffset = 1300

const resolverType = "envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig"

// relocator adds an offset to the proxy's own ports, so that several proxies can share a network namespace.
type relocator struct {
	offset uint16
	// from and to are the encoded address of the agent's resolver, before and after.
	from, to []byte
	last     xds.State
	moved    map[string]map[string]xds.Resource // the resources of last that change, by type and name
}

func newRelocator(offset uint16) *relocator {
	resolver := netip.MustParseAddrPort(mesh.ResolverAddress)
	encode := func(port uint16) []byte {
		raw, _ := proto.MarshalOptions{Deterministic: true}.Marshal(&corev3.SocketAddress{ // fails only on invalid UTF-8
			Protocol: corev3.SocketAddress_UDP, Address: resolver.Addr().String(), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(port)},
		})
		return raw
	}
	return &relocator{
		offset: offset, from: encode(resolver.Port()), to: encode(resolver.Port() + offset),
		moved: map[string]map[string]xds.Resource{xds.ListenerType: {}, xds.ClusterType: {}},
	}
}

// apply returns state with the ports moved. It inspects only the resources that changed since the last call.
func (l *relocator) apply(state xds.State) xds.State {
	if l.offset == 0 {
		return state
	}
	out := state
	for typeURL, moved := range l.moved {
		changed, removed := xds.Diff(l.last, state, typeURL)
		for _, name := range append(removed, changed...) {
			delete(moved, name)
			if r, ok := state.Get(typeURL, name); ok {
				if next := l.move(typeURL, r); next.Version != r.Version {
					moved[name] = next
				}
			}
		}
		put := make([]xds.Resource, 0, len(moved))
		for _, r := range moved {
			put = append(put, r)
		}
		out = out.Apply(typeURL, put, nil)
	}
	l.last = state
	return out
}

// move relocates one resource. It returns an invalid one unchanged, for Envoy to reject.
func (l *relocator) move(typeURL string, r xds.Resource) xds.Resource {
	// The resolver is nested in extensions whose types this binary does not link, so it is replaced in the encoded form.
	if value := r.Body.GetValue(); bytes.Contains(value, []byte(resolverType)) {
		composite := r.Composite
		r = xds.Encoded(r.Name, r.Body.MessageName(), bytes.ReplaceAll(value, l.from, l.to))
		r.Composite = composite
	}
	var listener listenerv3.Listener
	if typeURL != xds.ListenerType || r.Name != xdsname.OutboundListener && r.Name != mesh.InboundListener || r.Body.UnmarshalTo(&listener) != nil {
		return r
	}
	socket := listener.GetAddress().GetSocketAddress()
	if socket == nil {
		return r
	}
	port := socket.GetPortValue()
	socket.PortSpecifier = &corev3.SocketAddress_PortValue{PortValue: port + uint32(l.offset)}
	if listener.StatPrefix == "" { // draining and dashboards know the statistics by the usual address
		listener.StatPrefix = fmt.Sprintf("%s_%d", socket.GetAddress(), port)
	}
	// The inbound listener closes connections to its own port, which it would otherwise pass through to itself without end.
	if ports := listener.GetFilterChainMatcher().GetMatcherTree().GetExactMatchMap().GetMap(); ports[fmt.Sprint(port)] != nil {
		ports[fmt.Sprint(socket.GetPortValue())] = ports[fmt.Sprint(port)]
	}
	moved, err := xds.New(r.Name, &listener)
	if err != nil {
		return r
	}
	return moved
}
