package world

import (
	"reflect"
	"slices"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// SecretStates are the Kubernetes Secrets that one reader has read, by name.
type SecretStates = immutable.Map[string, mesh.SecretState]

// SecretsOf returns what a [mesh.Workload.SecretReader] has read.
func (s *Snapshot) SecretsOf(reader mesh.WorkloadName) SecretStates {
	if states := s.Secrets.At(reader); states != nil {
		return *states
	}
	return SecretStates{}
}

// SecretNames returns the Kubernetes Secrets that a gateway needs for its Gateways and DestinationRules, sorted.
func (s *Snapshot) SecretNames(gateway *mesh.Workload) []string {
	if !gateway.ReadsSecrets() {
		return nil
	}
	var names []string
	for _, front := range s.Fronts.All() {
		if front.Listen == nil || front.Listen.Dedicated || !front.Listen.Configures(gateway) {
			continue
		}
		for i := range front.Listen.Servers {
			if t := front.Listen.Servers[i].TLS; t != nil {
				if names = append(names, t.Credentials...); t.CA != "" {
					names = append(names, t.CA, t.CA+mesh.CASecretSuffix)
				}
			}
		}
	}
	for _, p := range s.Originating.All() {
		if s.UsesCredentials(gateway, p) {
			for _, name := range p.Credentials() {
				names = append(names, name, name+mesh.CASecretSuffix)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Certificates returns the stored credentials, and those of the Kubernetes Secrets in use. Where readers disagree about a
// Secret, it has the certificate that expires first.
func (s *Snapshot) Certificates() immutable.Map[mesh.CredentialName, mesh.Credential] {
	all := s.Credentials.Edit()
	for _, states := range s.Secrets.All() {
		for _, state := range states.All() {
			c := state.Credential
			if c == nil || c.OnlyCAs {
				continue
			}
			if other, known := all.Get(c.Name); !known || c.NotAfter.Before(other.NotAfter) {
				all.Put(c.Name, c)
			}
		}
	}
	return all.Map()
}

// setSecret records a reader's result. It ignores a gateway that is gone, whose results nothing would withdraw.
func (f *folding) setSecret(u mesh.SetSecret) {
	s := &f.state
	states := s.SecretsOf(u.Reader)
	if s.Gateways.At(u.Reader) == nil && u.Reader != mesh.ControlPlaneReader() || reflect.DeepEqual(states.At(u.Name), u.State) {
		return
	}
	if u.State == nil {
		states = states.With(nil, u.Name)
	} else {
		states = states.With(map[string]*mesh.SecretState{u.Name: u.State})
	}
	if states.Len() == 0 {
		s.Secrets = s.Secrets.With(nil, u.Reader)
	} else {
		s.Secrets = s.Secrets.With(map[mesh.WorkloadName]*SecretStates{u.Reader: &states})
	}
}

// setGateway keeps [Snapshot.Gateways] current when a workload replaces another. Either may be nil.
func (f *folding) setGateway(name mesh.WorkloadName, old, w *mesh.Workload) {
	s := &f.state
	wasGateway, isGateway := old != nil && old.Ingress, w != nil && w.Ingress
	if wasGateway && (!isGateway || old.UID != w.UID) {
		s.Gateways, s.Secrets = s.Gateways.With(nil, name), s.Secrets.With(nil, name)
	}
	if isGateway {
		s.Gateways = s.Gateways.With(map[mesh.WorkloadName]*mesh.Workload{name: w})
	}
}

// setOriginating keeps [Snapshot.Originating] current. is may be nil.
func (f *folding) setOriginating(name mesh.ObjectName, is *rule.Object) {
	s := &f.state
	if is != nil && is.Policy != nil && len(is.Policy.Credentials()) > 0 {
		s.Originating = s.Originating.With(map[mesh.ObjectName]*rule.Policy{name: is.Policy})
	} else if s.Originating.At(name) != nil {
		s.Originating = s.Originating.With(nil, name)
	}
}

// UsesCredentials reports whether a DestinationRule may make a proxy use the secrets of the proxy's namespace. Without a selector
// it may do so only at gateways. A tenant can have a shared gateway verify servers, but cannot have it present a client certificate.
func (s *Snapshot) UsesCredentials(w *mesh.Workload, p *rule.Policy) bool {
	own := mesh.InNamespace(w.Name.Namespace, p.Object.Namespace)
	switch {
	case p.Selector != nil:
		return own && mesh.SelectedAny(p.Selector, s.Injected(w).LabelSets())
	case !w.Ingress || !p.Audience.Has(w.Name.Namespace):
		return false
	case own || s.IsRoot(p.Object.Namespace):
		return true
	}
	all := p.All()
	for i := range p.Subsets {
		all = append(all, p.Subsets[i].All()...)
	}
	return (&rule.Listen{Origin: p.Origin, Shared: gatewayNamespaces(s.Mesh)}).Reaches(w.Name.Namespace) &&
		!slices.ContainsFunc(all, func(s rule.Settings) bool { return s.TLS != nil && s.TLS.Mode == rule.MutualTLS })
}
