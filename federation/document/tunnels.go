package document

import (
	"fmt"
	"math"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
)

// followHubs gives each member behind a hub the addresses that the hub has in this document. One document therefore moves or
// removes a hub together with the members that it carries. A hub that is itself behind one carries nothing.
func (d *Document) followHubs() {
	var direct map[mesh.ClusterName][]mesh.Gateway
	for i := range d.Members {
		if len(d.Members[i].Via) == 0 {
			continue
		}
		if direct == nil {
			direct = d.directGateways()
		}
		tunnels.Follow(&d.Members[i].Member, func(t mesh.Tunnel) []mesh.Gateway { return direct[t.Hub] })
	}
}

func (d *Document) directGateways() map[mesh.ClusterName][]mesh.Gateway {
	all := make(map[mesh.ClusterName][]mesh.Gateway, len(d.Members))
	for i := range d.Members {
		if m := &d.Members[i]; len(m.Via) == 0 {
			all[m.Name] = m.Gateways
		}
	}
	return all
}

// checkTunnels rejects a port that leads to two members, and a member with two ports at one hub.
func (d *Document) checkTunnels() error {
	type use struct {
		hub, member mesh.ClusterName
		port        uint16
	}
	seen := map[use]bool{}
	for i := range d.Members {
		m := &d.Members[i]
		for _, t := range m.Via {
			port, pair := use{hub: t.Hub, port: t.Port}, use{hub: t.Hub, member: m.Name}
			if seen[port] || seen[pair] {
				return fmt.Errorf("member %q: port %d of hub %q is taken, or the member has another one there", m.Name, t.Port, t.Hub)
			}
			seen[port], seen[pair] = true, true
		}
	}
	return nil
}

func encodeVia(via []mesh.Tunnel) (out []*documentpb.Tunnel) {
	for _, t := range via {
		out = append(out, &documentpb.Tunnel{Hub: string(t.Hub), Port: uint32(t.Port)})
	}
	return out
}

func decodeVia(via []*documentpb.Tunnel) (out []mesh.Tunnel, err error) {
	if len(via) > tunnels.MaxHubs {
		return nil, fmt.Errorf("%d hubs (limit %d)", len(via), tunnels.MaxHubs)
	}
	for _, t := range via {
		if t.GetPort() == 0 || t.GetPort() > math.MaxUint16 {
			return nil, fmt.Errorf("its port %d at hub %.63q is invalid", t.GetPort(), t.GetHub())
		}
		out = append(out, mesh.Tunnel{Hub: mesh.ClusterName(t.GetHub()), Port: uint16(t.GetPort())})
	}
	return out, nil
}
