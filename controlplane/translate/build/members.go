package build

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// swapMembers changes the resources of translate.Common or translate.Ingress from one federation document to the next. It encodes
// only the members that differ. before is nil at first.
func (c *change) swapMembers(before, now *mesh.Trust, resources func(*mesh.Trust) translate.Resources) {
	switch {
	case before == nil:
		c.swap(nil, resources(now))
	case before.Self != now.Self:
		c.swap(resources(before), resources(now))
	default:
		c.swap(resources(membersNotIn(before, now)), resources(membersNotIn(now, before)))
	}
}

// membersNotIn returns t with only the members that other lacks, or has with other gateways.
func membersNotIn(t, other *mesh.Trust) *mesh.Trust {
	gateways := make(map[mesh.ClusterName][]mesh.Gateway, len(other.Members))
	for _, m := range other.Members {
		gateways[m.Name] = m.Gateways
	}
	out := *t
	out.Members = nil
	for _, m := range t.Members {
		if !slices.Equal(m.Gateways, gateways[m.Name]) {
			out.Members = append(out.Members, m)
		}
	}
	return &out
}

// putBundle adds the bundle, which lists every member. It replaces one that c already has.
func (c *change) putBundle(t *mesh.Trust) {
	if r, ok := translate.Bundle(t); ok {
		c.put(xds.BundleType, r)
	}
}

// putBase adds the resources of translate.Common that lead to no member.
func (c *change) putBase(t *mesh.Trust) {
	alone := *t
	alone.Members = nil
	c.swap(nil, translate.Common(&alone))
	c.putBundle(t)
}

// calledMembers are the other members that a sidecar which loads on demand can reach.
//
// A member stays as long as a host does that has ever led to it. A stream can outlive the export or the route that it took, and
// removing the member's listener would cut it. The agent drops a host only when it has no connection.
type calledMembers struct {
	// byHost has sorted names. It is never written to again.
	byHost map[mesh.Host][]mesh.ClusterName
	// adopted is set once Demand.Retained is in byHost.
	adopted bool
	trust   *mesh.Trust
	state   xds.State
}

// selectMembers follows the selected hosts and the federation document. reselected is whether the hosts may have changed.
func (s *Selection) selectMembers(p Plan, reselected bool) {
	m, changed := &s.members, false
	if reselected {
		byHost := s.membersByHost()
		changed, m.byHost = !maps.EqualFunc(byHost, m.byHost, slices.Equal), byHost
	}
	if !changed && m.trust == p.seen.Identity {
		return
	}
	m.trust = p.seen.Identity
	wanted := map[string]map[string]resource{xds.ListenerType: {}, xds.ClusterType: {}, xds.EndpointType: {}}
	for member := range allMembers(m.byHost) {
		for t, resources := range wanted {
			name := translate.GatewayClusterName(member)
			if t == xds.ListenerType {
				name = translate.EgressName(member)
			}
			if r, ok := p.layers.common.Get(t, name); ok {
				resources[name] = r
			}
		}
	}
	for t, resources := range wanted {
		m.state = m.state.With(t, resources)
	}
}

// membersByHost adds the present exporters of each selected host, and of its routes' targets, to those that it had.
func (s *Selection) membersByHost() map[mesh.Host][]mesh.ClusterName {
	out := map[mesh.Host][]mesh.ClusterName{}
	for name, part := range s.parts {
		members, seen := s.members.byHost[name], part.built != nil && part.built.host.In(s.from.view).Sees(s.from.view)
		if seen {
			members = s.withExporters(members, name)
		}
		if part.whole && seen {
			for target := range part.built.host.Targets() {
				members = s.withExporters(members, target)
			}
		}
		if len(members) > 0 {
			out[name] = members
		}
	}
	if s.members.adopted || len(s.from.demand.Retained) == 0 {
		return out
	}
	// An earlier stream knew which host retained these. Now it can be any that the agent may drop.
	s.members.adopted = true
	known := allMembers(out)
	orphans := slices.DeleteFunc(slices.Clone(s.from.demand.Retained), func(c mesh.ClusterName) bool { return known[c] })
	for name, part := range s.parts {
		if len(orphans) > 0 && part.whole && s.eager().At(name) == nil {
			out[name] = slices.Sorted(slices.Values(slices.Concat(out[name], orphans)))
		}
	}
	return out
}

// withExporters returns sorted members together with the other clusters that export a selected host. It does not change members.
// An exporter counts even without a ready pod, so that failover to it needs nothing but endpoints.
func (s *Selection) withExporters(members []mesh.ClusterName, host mesh.Host) []mesh.ClusterName {
	part := s.parts[host]
	if part == nil || part.built == nil || part.built.host.AsBackend(s.from.view) == nil {
		return members
	}
	var added []mesh.ClusterName
	for i := range part.built.host.Exporters {
		e := &part.built.host.Exporters[i]
		if _, found := slices.BinarySearch(members, e.Cluster); !found && e.Remote != nil {
			added = append(added, e.Cluster)
		}
	}
	if added == nil {
		return members
	}
	return slices.Sorted(slices.Values(append(added, members...)))
}

func allMembers(byHost map[mesh.Host][]mesh.ClusterName) map[mesh.ClusterName]bool {
	all := map[mesh.ClusterName]bool{}
	for _, members := range byHost {
		for _, member := range members {
			all[member] = true
		}
	}
	return all
}
