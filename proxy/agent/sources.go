package agent

import (
	"context"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/internal/sourcelimit"
	"isthmus.dev/isthmus/xds"
)

// limitSources keeps one source address from filling an east-west gateway, until ctx ends.
func (a *Agent) limitSources(ctx context.Context) error {
	if a.cfg.Kind != mesh.EastWest || a.cfg.NoSourceLimit {
		return nil
	}
	return sourcelimit.Run(ctx, sourcelimit.Config{Ports: a.listenerPorts, Capacity: int(a.envoy.limits.Connections), Log: a.cfg.Log})
}

// listenerPorts returns the ports of the listeners that Envoy was last given.
func (a *Agent) listenerPorts() []uint16 {
	p := a.hub.published.Load()
	if p == nil {
		return nil
	}
	var ports []uint16
	for r := range p.state.All(xds.ListenerType) {
		var l listenerv3.Listener
		if r.Body.UnmarshalTo(&l) != nil || l.GetAddress().GetSocketAddress() == nil {
			continue
		}
		ports = append(ports, uint16(l.GetAddress().GetSocketAddress().GetPortValue()))
		for _, more := range l.GetAdditionalAddresses() {
			ports = append(ports, uint16(more.GetAddress().GetSocketAddress().GetPortValue()))
		}
	}
	return ports
}
