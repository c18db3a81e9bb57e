// Package tunnels has what control planes and gateway agents share about clusters that can only dial out. Such a cluster parks
// connections at another member, its hub, which gives it a port. docs/design/tunnels.md has the design.
package tunnels

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

const (
	// MaxMembers is how many members one hub carries. Load balancers have about as many ports, or fewer.
	MaxMembers = 100
	// MaxHubs is how many hubs one member uses.
	MaxHubs = 4
	// MaxGateways is how many gateway addresses a member has in the federation document.
	MaxGateways = 16
)

// Ports is the range in which a hub gives ports to members. The zero value is empty.
type Ports struct{ First, Last uint16 }

// Has reports whether a port is in the range.
func (p Ports) Has(port uint16) bool { return p.First != 0 && p.First <= port && port <= p.Last }

// Len returns the number of ports.
func (p Ports) Len() int {
	if p.First == 0 {
		return 0
	}
	return int(p.Last-p.First) + 1
}

// String returns FIRST-LAST, or "" for the empty range.
func (p Ports) String() string {
	if p.First == 0 {
		return ""
	}
	return fmt.Sprintf("%d-%d", p.First, p.Last)
}

// MarshalText implements encoding.TextMarshaler.
func (p Ports) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Ports) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		*p = Ports{}
		return nil
	}
	from, to, _ := strings.Cut(string(text), "-")
	first, badFirst := strconv.ParseUint(from, 10, 16)
	last, badLast := strconv.ParseUint(to, 10, 16)
	read := Ports{uint16(first), uint16(last)}
	switch {
	case badFirst != nil || badLast != nil || first < 1024 || last < first:
		return fmt.Errorf("%.20q is not a range of ports from 1024, such as 15500-15509", text)
	case read.Len() > MaxMembers:
		return fmt.Errorf("%s has %d ports, and a hub carries at most %d members", read, read.Len(), MaxMembers)
	case slices.ContainsFunc([]uint16{15020, 15021, 15443}, read.Has):
		return fmt.Errorf("%s includes a port of the gateway itself (15020, 15021 or 15443); use a range such as 15500-15509", read)
	}
	*p = read
	return nil
}

// Hubs returns the names of the hubs.
func Hubs(via []mesh.Tunnel) (names []string) {
	for _, t := range via {
		names = append(names, string(t.Hub))
	}
	return names
}

// Follow gives a member the addresses of its hubs, with its own ports. It drops a tunnel whose hub has none, and replaces the
// member's slices instead of writing to them.
func Follow(m *mesh.Member, gatewaysOf func(mesh.Tunnel) []mesh.Gateway) {
	via := m.Via
	m.Via, m.Gateways = nil, nil
	for _, t := range via {
		if t.HubGateways = gatewaysOf(t); len(t.HubGateways) == 0 {
			continue
		}
		m.Via = append(m.Via, t)
		for _, g := range t.HubGateways[:min(len(t.HubGateways), MaxGateways/len(via))] {
			if g.Address = netip.AddrPortFrom(g.Address.Addr(), t.Port); !slices.Contains(m.Gateways, g) {
				m.Gateways = append(m.Gateways, g)
			}
		}
	}
}

// OwnPorts returns the sorted ports of a member's gateway addresses without those of its hubs, or else the fallback.
func OwnPorts(m *mesh.Member, fallback uint32) (ports []uint32) {
	for _, g := range m.Gateways {
		if !slices.ContainsFunc(m.Via, func(t mesh.Tunnel) bool { return t.Port == g.Address.Port() }) {
			ports = append(ports, uint32(g.Address.Port()))
		}
	}
	if len(ports) == 0 {
		return []uint32{fallback}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// ServerName is the SNI of the connections that a hub's gateway passes to its agent.
func ServerName(hub mesh.TrustDomain) string { return "tunnel." + string(hub) }

// Cluster names the Envoy cluster that leads to a hub's agent. It is also the key of that cluster's filter metadata, whose field
// ConfigField has the agent's [Config] as JSON. Agents of every release therefore accept and cache it.
const Cluster, ConfigField = "tunnels", "config"

// Config is what the agent of an east-west gateway knows about its cluster's tunnels.
type Config struct {
	Federation mesh.FederationName
	Self       mesh.ClusterName
	// Port is one at which the gateway's Envoy listens.
	Port uint16
	// Hubs carry this cluster.
	Hubs []Hub `json:",omitempty"`
	// Carried are the members that this cluster carries, and Addresses are its own gateways as HOST:PORT.
	Carried   []Carried `json:",omitempty"`
	Addresses []string  `json:",omitempty"`
}

// Hub is a member at which this cluster parks connections.
type Hub struct {
	Name      mesh.ClusterName
	Addresses []string // HOST:PORT
}

// Carried is a member that parks connections here.
type Carried struct {
	Name mesh.ClusterName
	Port uint16
	// OtherHub is set if clients can also reach the member through another cluster.
	OtherHub bool `json:",omitempty"`
}

// CarriedBy returns the members that the federation document gives a port at a hub.
func CarriedBy(t *mesh.Trust, hub mesh.ClusterName) (all []Carried) {
	for i := range t.Members {
		m := &t.Members[i]
		for _, tunnel := range m.Via {
			if tunnel.Hub == hub {
				all = append(all, Carried{Name: m.Name, Port: tunnel.Port, OtherHub: len(m.Via) > 1})
			}
		}
	}
	return all
}

// HubsOutside returns the hubs that boundaries exclude, of another member that they allow. This cluster is never one of them,
// because the traffic starts here.
func HubsOutside(t *mesh.Trust, member mesh.ClusterName, l mesh.Boundaries) (hubs []string) {
	m, ok := t.Member(member)
	if !ok || member == t.Self || l.Excludes(string(member), m.Region) != "" {
		return nil
	}
	for _, tunnel := range m.Via {
		if hub, ok := t.Member(tunnel.Hub); ok && hub.Name != t.Self && l.Excludes(string(hub.Name), hub.Region) != "" {
			hubs = append(hubs, string(hub.Name))
		}
	}
	return hubs
}
