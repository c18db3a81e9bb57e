package quarantine

import (
	"slices"

	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// What disabling an object does, as findings report it.
const (
	effectRoutes  = "its routes are ignored"
	effectPolicy  = "its connection pool, outlier detection and load balancer settings are ignored"
	effectGateway = "its TLS and TCP servers on the affected port are closed"
	effectAllow   = "it allows nothing"
	effectDeny    = "it denies everything"
	effectIgnored = "it is ignored"
)

// without translates a resource again, with some objects disabled. A listener of which nothing is left has no body.
// A disabled object keeps its hosts and ports, so that no other object takes them over, and the result refers only to
// resources that the proxy has.
func (src Source) without(r xds.Resource, hosts []mesh.Host, objects []Object) xds.Resource {
	if len(objects) == 0 {
		return r
	}
	s, off := *src.Plan.Snapshot(), disabled{}
	for _, o := range objects {
		off[o] = true
	}
	off.inPolicies(&s)
	for _, front := range src.fronts(r) {
		name := front.Listen.Object
		s.Fronts = s.Fronts.With(map[mesh.ObjectName]*rule.Front{name: off.front(s.Fronts.At(name))})
	}
	for _, host := range hosts {
		off.inRules(&s, host)
		off.inImport(&s, host)
	}
	state, _ := src.Plan.Step(&s).Select(src.Proxy, src.Demand, src.Selection)
	next, exists := state.Get(r.Body.TypeUrl, r.Name)
	switch {
	case !exists && r.Body.TypeUrl == xds.ListenerType:
		return xds.Hidden(r.Name)
	case !exists || next.Composite != r.Composite: // other resources would have to change too
		return r
	}
	return next
}

// disabled is a set of objects. Its methods copy what they change, because snapshots share their values.
type disabled map[Object]bool

func (d disabled) inPolicies(s *world.Snapshot) {
	namespaces := map[string]bool{}
	for o := range d {
		namespaces[o.Name.Namespace] = true
	}
	for namespace := range namespaces {
		gate := s.Access.At(namespace)
		if gate == nil {
			continue
		}
		next := &rule.Gate{All: slices.Clone(gate.All)}
		for i, a := range gate.All {
			if d[Object{Name: a.Object}] {
				next.All[i], _ = failClosed(a)
			}
		}
		s.Access = s.Access.With(map[string]*rule.Gate{namespace: next})
	}
}

// everything matches every request or connection.
var everything = &rule.Meant{
	What: rule.Encode(&rbacv3.Policy{Permissions: []*rbacv3.Permission{{Rule: &rbacv3.Permission_Any{Any: true}}}}),
	Peers: []rule.Peer{{
		Rest: rule.Encode(&rbacv3.Principal_Set{Ids: []*rbacv3.Principal{{Identifier: &rbacv3.Principal_Any{Any: true}}}}),
	}},
}

// failClosed returns the replacement of a policy, which denies at least what the policy denies. The exception is a rate
// limit, unless it is configured to fail closed.
func failClosed(a *rule.Access) (next *rule.Access, effect string) {
	next = &rule.Access{Origin: a.Origin, Labels: a.Labels, Since: a.Since, Gateways: a.Gateways}
	switch {
	case a.Effect == rule.Admit:
		next.Effect = rule.Admit
		return next, effectAllow
	case a.Effect == rule.Refuse || a.Effect == rule.Ask || len(a.Issuers) > 0 || a.Shared != nil && a.Shared.Silence == rule.LetNone,
		a.Extension.Guards(true) || a.Extension.Guards(false):
		next.Effect, next.Rules = rule.Refuse, []rule.Calls{{Origin: a.Origin, HTTP: everything, TCP: everything}}
		return next, effectDeny
	}
	return next, effectIgnored
}

func (d disabled) front(f *rule.Front) *rule.Front {
	next := *f
	if d[Object{Name: f.Listen.Object}] {
		listen := *f.Listen
		listen.Servers = slices.Clone(listen.Servers)
		for i := range listen.Servers {
			if server := &listen.Servers[i]; server.TLS != nil {
				// A server without its secret is not served. With a CA, it leaves its hosts to no wildcard server.
				server.TLS = &rule.Terminate{Credentials: []string{"(disabled)"}, CA: "(disabled)"}
			}
		}
		next.Listen, next.Routes = &listen, nil
	}
	next.Routes = slices.Clone(next.Routes)
	for i, route := range next.Routes {
		if t := d.routes(&route.Traffic, ""); t != &route.Traffic {
			gated := *route
			gated.Traffic = *t
			next.Routes[i] = &gated
		}
	}
	return &next
}

// routes returns t without the rules of disabled objects, or t itself if it has none. t may be nil.
func (d disabled) routes(t *rule.Traffic, exporter mesh.ClusterName) *rule.Traffic {
	isOff := func(r rule.HTTP) bool { return d[Object{r.Object, exporter}] }
	if t == nil || !d[Object{t.Object, exporter}] && !slices.ContainsFunc(t.HTTP, isOff) {
		return t
	}
	next := *t
	next.HTTP = slices.DeleteFunc(slices.Clone(t.HTTP), isOff)
	if d[Object{t.Object, exporter}] {
		next.TLS, next.TCP = nil, nil
	}
	return &next
}

// policy returns what applies of a DestinationRule.
func (d disabled) policy(p *rule.Policy, exporter mesh.ClusterName) *rule.Policy {
	if !d[Object{p.Object, exporter}] {
		return p
	}
	next := *p
	next.Settings, next.Subsets = withoutTuning(p.Settings), slices.Clone(p.Subsets)
	for i := range next.Subsets {
		next.Subsets[i].Settings = withoutTuning(next.Subsets[i].Settings)
	}
	return &next
}

// withoutTuning keeps the settings that decide where traffic goes and how it is encrypted.
func withoutTuning(s rule.Settings) rule.Settings {
	if s.Empty() {
		return s
	}
	// Ports is set in any case: the settings of a later DestinationRule would replace empty ones.
	ports := rule.PortSettings{}
	if s.Ports != nil {
		for port, own := range *s.Ports {
			own.Pool, own.Ejection, own.Balance = nil, nil, nil
			ports[port] = own
		}
	}
	s.Pool, s.Ejection, s.Balance, s.Ports = nil, nil, nil, &ports
	return s
}

func (d disabled) inRules(s *world.Snapshot, host mesh.Host) {
	set := s.Rules.At(host)
	if set == nil {
		return
	}
	next := &rule.Set{Traffic: slices.Clone(set.Traffic), Policies: slices.Clone(set.Policies)}
	for i, w := range set.Traffic {
		next.Traffic[i].Rule = d.routes(w.Rule, "")
	}
	for i, w := range set.Policies {
		next.Policies[i].Rule = d.policy(w.Rule, "")
	}
	if !slices.Equal(next.Traffic, set.Traffic) || !slices.Equal(next.Policies, set.Policies) {
		next.MergeAttached()
		s.Rules = s.Rules.With(map[mesh.Host]*rule.Set{host: next})
	}
}

func (d disabled) inImport(s *world.Snapshot, host mesh.Host) {
	name, clusterSet := mesh.ServiceOf(host)
	imported := s.Imports.At(name)
	if !clusterSet || imported == nil {
		return
	}
	next := *imported
	next.Exporters = slices.Clone(next.Exporters)
	for i, e := range next.Exporters {
		if e.Remote == nil {
			continue
		}
		if p, ok := e.Remote.Producer.(*rule.Producer); ok {
			remote := *e.Remote
			remote.Producer = d.producer(p)
			next.Exporters[i].Remote = &remote
		}
	}
	s.Imports = s.Imports.With(map[mesh.ServiceName]*mesh.Import{name: &next})
}

func (d disabled) producer(p *rule.Producer) *rule.Producer {
	next := *p
	next.Traffic, next.Policies, next.Merged = nil, nil, d.routes(p.Merged, p.Cluster)
	for _, t := range p.Traffic {
		next.Traffic = append(next.Traffic, d.routes(t, p.Cluster))
	}
	for _, policy := range p.Policies {
		next.Policies = append(next.Policies, d.policy(policy, p.Cluster))
	}
	return &next
}
