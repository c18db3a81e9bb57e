package xdsproxy

import (
	"maps"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// keepalives is what a gateway's listeners were opened with.
type keepalives struct {
	last xds.State
	// opened has an entry, which may be nil, for each listener. replaced has the listeners whose setting has changed since.
	opened   map[string]*corev3.TcpKeepalive
	replaced map[string]xds.Resource
}

// holdKeepalive keeps the TCP keepalive of a gateway's open listeners. Without SO_REUSEPORT, Envoy rejects a listener whose socket
// options change, and so every later update of it.
func (p *publisher) holdKeepalive(state xds.State) xds.State {
	if p.cfg.Kind != mesh.Ingress {
		return state
	}
	k := &p.sockets
	if k.opened == nil {
		k.opened, k.replaced = map[string]*corev3.TcpKeepalive{}, map[string]xds.Resource{}
	}
	changed, removed := xds.Diff(k.last, state, xds.ListenerType)
	for _, name := range removed {
		delete(k.opened, name)
		delete(k.replaced, name)
	}
	for _, name := range changed {
		delete(k.replaced, name)
		r, _ := state.Get(xds.ListenerType, name)
		l := &listenerv3.Listener{}
		if r.Body.UnmarshalTo(l) != nil { // Envoy reports an invalid listener
			continue
		}
		if opened, isOpen := k.opened[name]; !isOpen {
			k.opened[name] = l.TcpKeepalive
		} else if !proto.Equal(opened, l.TcpKeepalive) {
			p.cfg.Log.Warn("the listener's TCP keepalive changes when the gateway restarts", "listener", name)
			l.TcpKeepalive = opened
			k.replaced[name], _ = xds.New(name, l) // what was decoded can be encoded
		}
	}
	k.last = state
	return state.Apply(xds.ListenerType, slices.Collect(maps.Values(k.replaced)), nil)
}
