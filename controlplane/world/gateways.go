package world

import (
	"reflect"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Roots returns the root namespaces, strongest first.
func (s *Snapshot) Roots() []string { return s.Mesh.Roots() }

// IsRoot reports whether the objects of a namespace apply to the whole mesh.
func (s *Snapshot) IsRoot(namespace string) bool { return slices.Contains(s.Roots(), namespace) }

// Principals returns what the principals of policies mean in this cluster.
func (s *Snapshot) Principals() rule.Principals {
	p := rule.Principals{Mesh: s.Mesh, Gateways: s.GatewayAccounts, TrustEdge: s.trustsEdge()}
	if t := s.Identity; t != nil {
		p.Federation, p.Domain = t.Federation, mesh.TrustDomainOf(t.Self, t.Federation)
	}
	return p
}

// joinGatewayAccounts collects the service accounts of gateways by role, if a gateway has changed.
func (f *folding) joinGatewayAccounts() {
	s, changed := &f.state, false
	for name := range f.moved {
		if name.Namespace != mesh.SystemNamespace {
			continue
		}
		was, is := f.old.Workloads.At(name), s.Workloads.At(name)
		changed = changed || was == nil || is == nil || was.ServiceAccount != is.ServiceAccount || was.Ingress != is.Ingress ||
			mesh.RoleOf(was.Labels) != mesh.RoleOf(is.Labels)
	}
	if !changed {
		return
	}
	accounts := rule.GatewayAccounts{}
	for _, w := range s.Gateways.All() {
		if w.Name.Namespace != mesh.SystemNamespace || w.ServiceAccount == "" {
			continue
		}
		if role := mesh.RoleOf(w.Labels); role != "" && w.ServiceAccount != string(role) && !slices.Contains(accounts[role], w.ServiceAccount) {
			accounts[role] = append(accounts[role], w.ServiceAccount)
			slices.Sort(accounts[role])
		}
	}
	next := &accounts
	if len(accounts) == 0 {
		next = nil
	}
	if !reflect.DeepEqual(next, s.GatewayAccounts) {
		s.GatewayAccounts = next
	}
}
