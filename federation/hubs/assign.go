package hubs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
)

const (
	codeNotAHub     = "not_a_hub"
	codeFull        = "hub_full"
	codeUnreachable = "hub_unreachable"
)

func refused(code, fix, format string, args ...any) error {
	return hint.Wrap(hint.Code(fmt.Errorf(format, args...), code), fix)
}

// assign chooses a port for a cluster at each hub, and has them recorded.
func (s *Service) assign(ctx context.Context, name mesh.ClusterName, hubs []string, record func([]mesh.Tunnel) error) error {
	m := s.config.Membership
	d := m.Roster().Current()
	if d == nil {
		return membership.Alone()
	}
	if err := checkHubs(d.Document, name, hubs); err != nil {
		return err
	}
	offered := make([]tunnels.Ports, len(hubs))
	for i, hub := range hubs {
		var err error
		if offered[i], err = s.portsOf(ctx, mesh.ClusterName(hub)); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	tokens := m.Tokens().List() // before the document: a join moves a port from one to the other
	if d = m.Roster().Current(); d == nil {
		return membership.Alone()
	}
	via := make([]mesh.Tunnel, len(hubs))
	for i, hub := range hubs {
		var err error
		if via[i], err = choose(name, mesh.ClusterName(hub), offered[i], holders(d.Document, tokens, mesh.ClusterName(hub))); err != nil {
			return err
		}
	}
	return record(via)
}

// checkHubs returns why the federation document does not let these members carry a cluster.
func checkHubs(d *document.Document, name mesh.ClusterName, hubs []string) error {
	if len(hubs) == 0 || len(hubs) > tunnels.MaxHubs {
		return refused("usage", "name fewer hubs", "cluster %q needs 1 to %d hubs, not %d", name, tunnels.MaxHubs, len(hubs))
	}
	if d.Authority().Name == name {
		return refused(document.CodeAuthority, "first move the role to another member: isthmus trust authority transfer NAME",
			"cluster %q is the authority, which needs a gateway address of its own", name)
	}
	if carried := tunnels.CarriedBy(d.Trust(name, nil), name); len(carried) > 0 {
		return refused("usage", "first give the members that it carries another hub",
			"cluster %q is the hub of %q, so it needs a gateway address of its own", name, carried[0].Name)
	}
	for i, text := range hubs {
		switch hub, ok := d.Member(mesh.ClusterName(text)); {
		case !ok:
			return refused(document.CodeNoMember, "list the members with isthmus cluster list", "hub %.63q is not a member", text)
		case slices.Contains(hubs[:i], text):
			return refused("usage", "name each hub once", "hub %q is named twice", text)
		case hub.Name == name || len(hub.Gateways) == 0 || len(hub.Via) > 0:
			return refused(codeNotAHub, "choose another member that accepts connections", "cluster %q cannot be the hub of %q", text, name)
		}
	}
	return nil
}

// holders returns the cluster that has each port of a hub, as a member or by a token.
func holders(d *document.Document, tokens []join.Info, hub mesh.ClusterName) map[uint16]mesh.ClusterName {
	all := map[uint16]mesh.ClusterName{}
	add := func(name mesh.ClusterName, via []mesh.Tunnel) {
		for _, t := range via {
			if t.Hub == hub {
				all[t.Port] = name
			}
		}
	}
	for _, t := range tokens {
		_, member := d.Member(t.Cluster)
		left := errors.Is(document.Admits(d, t.Cluster, time.Now()), document.ErrBurnt)
		if joining := t.State == "used" && !member && time.Now().Before(t.Expires); !left && (t.State == "open" || joining) {
			add(t.Cluster, t.Via)
		}
	}
	for i := range d.Members {
		m := &d.Members[i]
		add(m.Name, m.Via)
		if m.Name == hub {
			for _, g := range m.Gateways {
				all[g.Address.Port()] = hub
			}
		}
	}
	return all
}

// choose returns the port that a cluster has in the range already, or else the first free one.
func choose(name, hub mesh.ClusterName, offered tunnels.Ports, holders map[uint16]mesh.ClusterName) (mesh.Tunnel, error) {
	const setting = "the Helm value gateway.hubPorts, or the control plane's --hub-ports"
	if offered.Len() == 0 {
		return mesh.Tunnel{}, refused(codeNotAHub, "its administrator must turn that on with "+setting,
			"cluster %q does not carry other members", hub)
	}
	for _, holder := range []mesh.ClusterName{name, ""} {
		for i := range offered.Len() {
			if port := offered.First + uint16(i); holders[port] == holder {
				return mesh.Tunnel{Hub: hub, Port: port}, nil
			}
		}
	}
	return mesh.Tunnel{}, refused(codeFull, "revoke an unused join token, use another hub, or widen "+setting,
		"hub %q has no free port: members and open join tokens hold all of %s", hub, offered)
}
