package dualstack

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// followGateways updates a.gateways, and reports whether they changed.
func (a *Adapter) followGateways(state xds.State) (differ bool) {
	changed, removed := xds.Diff(a.last, state, xds.EndpointType)
	for _, name := range slices.Concat(changed, removed) {
		if !strings.HasPrefix(name, xdsname.GatewayPrefix) {
			continue
		}
		_, had := a.gateways[name]
		delete(a.gateways, name)
		r, _ := state.Get(xds.EndpointType, name)
		_, has := without(r, func(at netip.AddrPort) bool { return at.Addr().Is6() })
		if has {
			a.gateways[name] = r
		}
		differ = differ || had || has
	}
	return differ
}

// checkRoutes removes the addresses without a route from a.gateways. Envoy would spend connection attempts on them, and on a
// kernel without IPv6 it rejects the whole assignment.
func (a *Adapter) checkRoutes() {
	pruned, routed, cutOff := map[string]xds.Resource{}, false, false
	onlyIPv6 := len(a.gateways) > 0 && a.network.hasAddress() && !a.network.hasIPv4()
	for name, r := range a.gateways {
		rest, removed := without(r, func(address netip.AddrPort) bool {
			if address.Addr().Is4() {
				return onlyIPv6 && !address.Addr().IsLoopback()
			}
			found := a.network.hasRoute(address)
			routed = routed || found
			return !found
		})
		if !removed {
			continue
		}
		pruned[name], _ = xds.New(name, rest) // what was decoded can be encoded
		if len(rest.Endpoints) > 0 {
			continue
		}
		cutOff = true
		if pruned[name].Version != a.pruned[name].Version {
			a.log.Warn("cluster has only IPv6 gateway addresses, and this proxy has no route to them",
				"cluster", strings.TrimPrefix(name, xdsname.GatewayPrefix))
		}
	}
	usable := !cutOff && (routed || a.network.hasAddress())
	same := usable == a.usable && maps.EqualFunc(pruned, a.pruned, func(x, y xds.Resource) bool { return x.Version == y.Version })
	a.pruned, a.usable, a.dialed = pruned, usable, a.dialed || routed
	if !same {
		a.changed.Ring()
	}
}

// without decodes a load assignment, and removes the addresses that drop selects and the groups that become empty.
// It removes nothing from a missing or invalid resource.
func without(r xds.Resource, drop func(netip.AddrPort) bool) (rest *endpointv3.ClusterLoadAssignment, removed bool) {
	rest = &endpointv3.ClusterLoadAssignment{}
	if r.Body.UnmarshalTo(rest) != nil {
		return rest, false
	}
	for _, group := range rest.Endpoints {
		group.LbEndpoints = slices.DeleteFunc(group.LbEndpoints, func(e *endpointv3.LbEndpoint) bool {
			socket := e.GetEndpoint().GetAddress().GetSocketAddress()
			ip, err := netip.ParseAddr(socket.GetAddress())
			dropped := err == nil && drop(netip.AddrPortFrom(ip, uint16(socket.GetPortValue())))
			removed = removed || dropped
			return dropped
		})
	}
	rest.Endpoints = slices.DeleteFunc(rest.Endpoints, func(g *endpointv3.LocalityLbEndpoints) bool { return len(g.LbEndpoints) == 0 })
	for i, group := range rest.Endpoints {
		group.Priority = min(group.Priority, uint32(i))
	}
	return rest, removed
}
