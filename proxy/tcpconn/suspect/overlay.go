package suspect

import (
	"bytes"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/rewrite/direct"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// overlay writes marks into the configuration for Envoy.
type overlay struct {
	marks *marks
	// unreachable are the clusters whose gateway addresses are all suspected, with the mildest of their verdicts.
	unreachable map[string]verdict
}

// use replaces the marks, and redoes the load assignments that the old or the new ones may change.
func (o *overlay) use(pass *rewrite.Pass, m *marks) {
	before := *o
	o.marks, o.unreachable = m, m.unreachable(pass.State)
	if before.marks == nil || m == before.marks && maps.Equal(o.unreachable, before.unreachable) {
		return
	}
	for r := range pass.State.All(xds.EndpointType) {
		if before.mayChange(r) || o.mayChange(r) {
			pass.Redo(xds.EndpointType, r.Name)
		}
	}
}

func (o *overlay) mayChange(r xds.Resource) (may bool) {
	for p := range o.marks.suspects {
		may = may || p.mayBeIn(r)
	}
	for p := range o.marks.reconnects {
		may = may || p.mayBeIn(r)
	}
	for cluster := range o.unreachable {
		may = may || bytes.Contains(r.Body.GetValue(), []byte(xdsname.EgressPrefix+cluster))
	}
	return may
}

func (m *marks) unreachable(state xds.State) map[string]verdict {
	clusters := map[string]verdict{}
	for p, mildest := range m.suspects {
		if !p.isGateway() {
			continue
		}
		for _, address := range gatewaysOf(state, p.cluster) {
			mildest = min(mildest, m.suspects[peer{cluster: p.cluster, address: address}])
		}
		if mildest != cleared {
			clusters[p.cluster] = mildest
		}
	}
	return clusters
}

// Gateways implements direct.Detector. It prefers the addresses that are not suspected, and among equals IPv4.
func (d *Detector) Gateways(state xds.State, member string) direct.Gateways {
	groups := make(direct.Gateways, 2*abandoned)
	for _, address := range gatewaysOf(state, member) {
		if v := d.overlay.marks.suspects[peer{cluster: member, address: address}]; v != abandoned {
			rank := 2 * v
			if address.Addr().Is6() {
				rank++
			}
			groups[rank] = append(groups[rank], address)
		}
	}
	return groups
}

func (o *overlay) verdict(p peer) verdict {
	if p.slot == "" {
		return o.marks.suspects[p]
	}
	return max(o.marks.suspects[p], o.unreachable[p.cluster])
}

// mark degrades the suspects of one load assignment and removes the abandoned endpoints. Envoy keeps a degraded endpoint's
// connections, and uses it only when no priority has a healthy one. A slot that must reconnect gets a new endpoint ID, so that
// Envoy drains the old endpoint's connection.
func (o *overlay) mark(_ *rewrite.Call, r xds.Resource) xds.Resource {
	if !o.mayChange(r) {
		return r
	}
	a := decodeAssignment(r)
	// Consistent hashing does not fall back to degraded endpoints, so there must be another one, or another part.
	alternative := strings.Contains(r.Name, xdsname.PartSeparator)
	for p := range endpoints(a) {
		alternative = alternative || o.verdict(p) == cleared
	}
	changed, removed := false, map[*endpointv3.LbEndpoint]bool{}
	for p, e := range endpoints(a) {
		switch v := o.verdict(p); {
		case v == abandoned:
			removed[e], changed = true, true
		case v == suspected && alternative:
			e.HealthStatus, changed = corev3.HealthStatus_DEGRADED, true
		}
		if n := o.marks.reconnects[p]; n > 0 {
			e.GetEndpoint().GetAddress().GetEnvoyInternalAddress().EndpointId += reconnectMark + strconv.Itoa(n)
			changed = true
		}
	}
	if !changed {
		return r
	}
	for _, group := range a.Endpoints { // empty groups stay, because retries remember priorities by number
		group.LbEndpoints = slices.DeleteFunc(group.LbEndpoints, func(e *endpointv3.LbEndpoint) bool { return removed[e] })
	}
	marked, _ := xds.New(r.Name, a) // what was decoded can be encoded
	return marked
}
