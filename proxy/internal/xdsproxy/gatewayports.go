package xdsproxy

import (
	"cmp"
	"fmt"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// splitGateway gives each port of an east-west gateway its own listener, because Envoy closes the connections of a listener whose
// addresses change. The control plane cannot do this: Envoy rejects a new name for a port that a running gateway has open.
func (p *publisher) splitGateway(state xds.State) xds.State {
	r, ok := state.Get(xds.ListenerType, xdsname.GatewayListener)
	l := &listenerv3.Listener{}
	if !ok || p.cfg.Kind != mesh.EastWest || r.Body.UnmarshalTo(l) != nil {
		return state
	}
	addresses := append([]*listenerv3.AdditionalAddress{{Address: l.Address}}, l.AdditionalAddresses...)
	p.gatewayPort = cmp.Or(p.gatewayPort, l.GetAddress().GetSocketAddress().GetPortValue())
	var put []xds.Resource
	remove := []string{xdsname.GatewayListener}
	for _, at := range addresses {
		port := at.GetAddress().GetSocketAddress().GetPortValue()
		l.Name, l.Address, l.AdditionalAddresses = fmt.Sprint(xdsname.GatewayListener, "_", port), at.Address, nil
		if port == p.gatewayPort {
			l.Name, remove = xdsname.GatewayListener, nil
		}
		if remove == nil && len(addresses) == 1 {
			return state
		}
		one, err := xds.New(l.Name, l)
		if err != nil {
			return state
		}
		put = append(put, one)
	}
	return state.Apply(xds.ListenerType, put, remove)
}
