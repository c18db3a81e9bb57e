package explain

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
)

// withoutLinks returns the federation with only the gateway addresses that this cluster's traffic can use while some links are down.
// The traffic to a member behind a hub needs two links: to the hub, and from there to the member.
func withoutLinks(t *mesh.Trust, down func(from, to mesh.ClusterName) bool) *mesh.Trust {
	next := *t
	next.Members = slices.Clone(t.Members)
	for i := range next.Members {
		switch m := &next.Members[i]; {
		case len(m.Via) > 0:
			tunnels.Follow(m, func(via mesh.Tunnel) []mesh.Gateway {
				if down(t.Self, via.Hub) || down(via.Hub, m.Name) {
					return nil
				}
				return via.HubGateways
			})
		case down(t.Self, m.Name):
			m.Gateways = nil
		}
	}
	return &next
}

// hubsOutside names the hubs outside a boundary that carry a target's traffic.
func (q *question) hubsOutside(t target) (out []string) {
	d, ok := q.destination(t)
	if !ok {
		return nil
	}
	limits := d.Boundaries(q.caller.Zone)
	for i := 0; len(limits) > 0 && i < len(d.Host.Exporters); i++ {
		member := d.Host.Exporters[i].Cluster
		for _, hub := range tunnels.HubsOutside(q.Snapshot.Identity, member, limits) {
			out = append(out, fmt.Sprintf("encrypted traffic to %s passes through hub %s, which is outside the boundary", member, hub))
		}
	}
	return out
}
