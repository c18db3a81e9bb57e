package dualstack

import (
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

// port is a port of a listener on all addresses.
type port struct {
	number uint16
	udp    bool
	shared bool // SO_REUSEPORT
}

func (a *Adapter) listenOnBoth(_ *rewrite.Call, r xds.Resource) xds.Resource {
	a.mu.Lock()
	defer a.mu.Unlock()
	l := &listenerv3.Listener{}
	if (a.kind == mesh.EastWest || a.kind == mesh.Ingress) && r.Body.UnmarshalTo(l) == nil && a.addIPv6(l) {
		r, _ = xds.New(r.Name, l) // what was decoded can be encoded
	}
	return r
}

// addIPv6 adds "::" for each port that a listener has on 0.0.0.0, and reports whether it added any. Without ipv4_compat those
// sockets accept only IPv6, so IPv4 clients never appear as mapped addresses.
func (a *Adapter) addIPv6(l *listenerv3.Listener) (added bool) {
	addresses := []*corev3.Address{l.GetAddress()}
	for _, more := range l.GetAdditionalAddresses() {
		addresses = append(addresses, more.GetAddress())
	}
	for _, address := range addresses {
		socket := address.GetSocketAddress()
		p := port{
			number: uint16(socket.GetPortValue()), udp: socket.GetProtocol() == corev3.SocketAddress_UDP,
			shared: l.EnableReusePort == nil || l.EnableReusePort.GetValue(),
		}
		if socket.GetAddress() != "0.0.0.0" || !a.opens(p) {
			continue
		}
		address = proto.CloneOf(address)
		address.GetSocketAddress().Address = "::"
		l.AdditionalAddresses, added = append(l.AdditionalAddresses, &listenerv3.AdditionalAddress{Address: address}), true
	}
	return added
}

// opens reports whether a port is also opened over IPv6. If Envoy could not bind it, it would reject the listener for IPv4 too.
func (a *Adapter) opens(p port) bool {
	open, decided := a.ports[p]
	if decided {
		return open
	}
	open = a.network.hasAddress()
	if open && a.network.inUse(p) {
		open = false
		a.log.Warn("another process uses the port over IPv6, listening only on IPv4 until the gateway restarts", "port", p.number)
	}
	a.ports[p] = open
	return open
}
