package analyze

import (
	"cmp"
	"maps"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Around returns the other objects whose findings may change with these objects: those with rules for the same hosts, those that
// send traffic to them, and those that contest a host, port or address. Pass the snapshots before and after the change.
func Around(names []mesh.ObjectName, snapshots ...*world.Snapshot) []mesh.ObjectName {
	found := map[mesh.ObjectName]bool{}
	for _, s := range snapshots {
		c := &change{snapshot: s, found: found, hosts: map[mesh.Host]bool{}, claims: map[string]bool{}, gatewayHosts: map[mesh.Host]bool{}}
		for _, name := range names {
			c.add(name)
		}
		c.collect()
	}
	for _, name := range names {
		delete(found, name)
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b mesh.ObjectName) int { return cmp.Compare(a.String(), b.String()) })
}

// change gathers what the changed objects touch, so that each host, claim and Gateway is visited once.
type change struct {
	snapshot *world.Snapshot
	found    map[mesh.ObjectName]bool

	hosts        map[mesh.Host]bool
	claims       map[string]bool // hosts and addresses that a ServiceEntry may list
	gatewayHosts map[mesh.Host]bool
	gateways     bool // a Gateway changes
}

func (c *change) add(name mesh.ObjectName) {
	s := c.snapshot
	c.delegators(name)
	if front := s.Fronts.At(name); front != nil {
		c.gateways = true
		for _, routes := range front.Routes {
			c.found[routes.Object] = true
		}
	}
	if name.Kind == config.KindWorkloadEntry {
		if w := s.Workloads.At(mesh.WorkloadName{Namespace: name.Namespace, Name: name.Name}); w != nil {
			c.claims[w.Address.String()] = true
		}
	}
	value := s.Objects.At(name)
	if value == nil {
		return
	}
	own := mesh.ServiceName{Namespace: name.Namespace, Name: name.Name}
	switch v := (*value).(type) {
	case *mesh.Service:
		c.host(own.LocalHost())
		c.claims[name.Name+"."+name.Namespace], c.claims[v.Address.String()] = true, true
	case *mesh.Export, *mesh.Bypassed:
		c.host(own.LocalHost())
	case []*mesh.Service:
		for _, entry := range v {
			c.host(entry.Name.LocalHost())
			c.claims[entry.Name.Name] = true
			if s.IsRoot(name.Namespace) && mesh.IsPattern(entry.Name.LocalHost()) {
				for _, host := range s.Covered(entry.Name.LocalHost()) {
					c.claims[string(host)] = true
				}
			}
			for _, address := range entry.Outside.Addresses {
				c.claims[address.String()] = true
			}
		}
	case *rule.Object:
		c.rules(v)
	}
}

func (c *change) rules(o *rule.Object) {
	if len(o.Mesh.Owners()) > 0 {
		for name := range c.snapshot.Objects.Keys() {
			c.found[name] = true
		}
	}
	if t := o.Routes(); t != nil {
		for _, to := range t.Delegates {
			if c.snapshot.Objects.At(to) != nil {
				c.found[to] = true
			}
		}
	}
	for _, t := range o.InMesh() {
		for _, host := range t.Hosts {
			c.host(host)
			if service, _, ok := mesh.ParseHost(host); ok { // its export reports the backends that are not exported
				export := mesh.ObjectName{Kind: config.KindServiceExport, Namespace: service.Namespace, Name: service.Name}
				if c.snapshot.Objects.At(export) != nil && len(o.Targets()) > 0 {
					c.found[export] = true
				}
			}
		}
	}
	if o.Gateway != nil || o.Grant != nil {
		api := c.snapshot.GatewayAPI
		for name, set := range api.Gateways.All() {
			if set.Parent.Name != "" && (o.Grant != nil || set.Parent == api.GatewayOf(o.Name)) {
				c.found[name] = true
			}
		}
		for name, r := range api.Routes.All() {
			if slices.ContainsFunc(r.Parents, func(p rule.Parent) bool {
				return p.Gateway == o.Name || api.GatewayOf(p.Gateway) == o.Name || o.Grant != nil && p.Host == ""
			}) {
				c.found[name] = true
			}
		}
		c.gateways = true
	}
	if o.Policy != nil {
		c.host(o.Policy.Host)
	}
	if o.Route != nil {
		for _, host := range o.Route.Hosts {
			c.gatewayHosts[host] = true
		}
	}
	if o.Gated != nil {
		for _, host := range o.Gated.Hosts {
			c.gatewayHosts[host] = true
		}
	}
}

// host adds a host, by both names of a service.
func (c *change) host(h mesh.Host) {
	c.hosts[h] = true
	for _, alias := range c.snapshot.Aliases.Of(h) {
		c.hosts[alias] = true
	}
	if service, _, ok := mesh.ParseHost(h); ok {
		c.hosts[service.LocalHost()], c.hosts[service.ClusterSetHost()] = true, true
	}
}

func (c *change) delegators(name mesh.ObjectName) {
	if by := c.snapshot.Delegators.At(name); by != nil {
		for root := range by.Keys() {
			c.found[root] = true
		}
	}
}

func (c *change) collect() {
	s := c.snapshot
	if slices.ContainsFunc(slices.Collect(maps.Keys(c.hosts)), rule.IsWildcard) {
		for host, rules := range s.Rules.All() {
			for wildcard := range wildcardsIn(rules) {
				if c.hosts[wildcard] {
					c.host(host)
				}
			}
		}
	}
	for host := range c.hosts {
		if rules := s.Rules.At(host); rules != nil {
			for _, w := range rules.Traffic {
				c.found[w.Rule.Object] = true
			}
			for _, w := range rules.Policies {
				c.found[w.Rule.Object] = true
			}
		}
		if senders := s.Senders.At(host); senders != nil {
			for sender := range senders.Keys() {
				c.found[sender] = true
				c.delegators(sender)
			}
		}
	}
	for claim := range c.claims {
		for _, entry := range s.EntriesFor(claim) {
			c.found[entry.Outside.Object] = true
		}
	}
	if !c.gateways && len(c.gatewayHosts) == 0 {
		return
	}
	for _, gate := range s.Access.All() { // a renamed route or host can lose its guard
		for _, o := range gate.All {
			if !c.gateways && (len(o.Denied) > 0 || o.Extension != nil && len(o.Extension.Routes) > 0) {
				c.found[o.Object] = true
			}
		}
	}
	for name, front := range s.Fronts.All() {
		if c.gateways && front.Listen != nil {
			c.found[name] = true
		}
		for _, routes := range front.Routes {
			if slices.ContainsFunc(routes.Hosts, func(h mesh.Host) bool { return c.gatewayHosts[h] }) {
				c.found[routes.Object] = true
			}
		}
	}
}
