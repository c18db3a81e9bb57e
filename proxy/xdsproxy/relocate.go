package xdsproxy

import (
	"bytes"
	"fmt"
	"net/netip"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// MaxPortOffset keeps the resolver's port below 16384, so that its encoding keeps its length.
const MaxPortOffset = 1300

const resolverType = "envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig"

// relocator adds an offset to the proxy's own ports, so that several proxies can share a network namespace.
type relocator struct {
	offset uint16
	// from and to are the encoded address of the agent's resolver, before and after.
	from, to []byte
}

func newRelocator(offset uint16) *relocator {
	resolver := netip.MustParseAddrPort(mesh.ResolverAddress)
	encode := func(port uint16) []byte {
		raw, _ := proto.MarshalOptions{Deterministic: true}.Marshal(&corev3.SocketAddress{ // fails only on invalid UTF-8
			Protocol: corev3.SocketAddress_UDP, Address: resolver.Addr().String(), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(port)},
		})
		return raw
	}
	return &relocator{offset: offset, from: encode(resolver.Port()), to: encode(resolver.Port() + offset)}
}

// Steps implements Rewrite.
func (l *relocator) Steps() []rewrite.Step {
	if l.offset == 0 {
		return nil
	}
	return []rewrite.Step{{Each: rewrite.Funcs{xds.ListenerType: l.move, xds.ClusterType: l.move}}}
}

func (l *relocator) move(_ *rewrite.Call, r xds.Resource) xds.Resource {
	// The resolver is nested in extensions whose types this binary does not link, so it is replaced in the encoded form.
	if value := r.Body.GetValue(); bytes.Contains(value, []byte(resolverType)) {
		composite := r.Composite
		r = xds.Encoded(r.Name, r.Body.MessageName(), bytes.ReplaceAll(value, l.from, l.to))
		r.Composite = composite
	}
	var listener listenerv3.Listener
	if r.Name != xdsname.OutboundListener && r.Name != mesh.InboundListener || r.Body.UnmarshalTo(&listener) != nil {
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
