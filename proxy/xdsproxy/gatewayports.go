package xdsproxy

import (
	"cmp"
	"fmt"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// splitGateway gives each port of an east-west gateway its own listener, because Envoy closes the connections of a listener whose
// addresses change. Only the agent knows which port has the first name, and Envoy rejects a new name for an open port.
func splitGateway(kind mesh.ProxyKind) steps {
	var first uint32 // the port that keeps its listener's name
	split := func(call *rewrite.Call, r xds.Resource) (kept xds.Resource) {
		l := &listenerv3.Listener{}
		if kind != mesh.EastWest || r.Name != xdsname.GatewayListener || r.Body.UnmarshalTo(l) != nil {
			return r
		}
		first = cmp.Or(first, l.GetAddress().GetSocketAddress().GetPortValue())
		for _, at := range append([]*listenerv3.AdditionalAddress{{Address: l.Address}}, l.AdditionalAddresses...) {
			port := at.GetAddress().GetSocketAddress().GetPortValue()
			l.Name, l.Address, l.AdditionalAddresses = r.Name, at.Address, nil
			if port == first {
				kept, _ = xds.New(l.Name, l) // what was decoded can be encoded
				continue
			}
			l.Name = fmt.Sprint(r.Name, "_", port)
			one, _ := xds.New(l.Name, l)
			call.Add(one)
		}
		return kept
	}
	return steps{{Each: rewrite.Funcs{xds.ListenerType: split}}}
}
