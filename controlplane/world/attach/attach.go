// Package attach links the Gateway API's objects: it decides which Gateways are ours, which of their listeners are served, and
// where each route attaches. It is pure. The mesh state, the findings and the status conditions all come from it, so they agree.
package attach

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/istiotrust"
)

const (
	apiGroup      = "gateway.networking.k8s.io"
	namespaceName = "kubernetes.io/metadata.name"
)

// Reasons of the API's conditions that depend on other objects.
const (
	NoMatchingParent   = "NoMatchingParent"
	NotAllowed         = "NotAllowedByListeners"
	NoMatchingHostname = "NoMatchingListenerHostname"
	RefNotPermitted    = "RefNotPermitted"
	BackendNotFound    = "BackendNotFound"
	InvalidKind        = "InvalidKind"
	InvalidCertificate = "InvalidCertificateRef"
	UnsupportedValue   = "UnsupportedValue"

	UnsupportedProtocol = "UnsupportedProtocol"
)

// State is the compiled objects and what else linking depends on. It is immutable.
type State struct {
	// Running has the Gateways that our gateway pods name.
	Running immutable.Map[mesh.ObjectName, struct{}]
	// Gateways has the ListenerSets too.
	Gateways immutable.Map[mesh.ObjectName, rule.Gateway]
	// Sets has the linked ListenerSets of each of our Gateways; see [State.LinkSets].
	Sets   immutable.Map[mesh.ObjectName, []*rule.Gateway]
	Routes immutable.Map[mesh.ObjectName, rule.Route]
	// BackendTLS has the BackendTLSPolicies, which package world links.
	BackendTLS immutable.Map[mesh.ObjectName, rule.BackendTLS]
	// Aliases are the ExternalName Services.
	Aliases Aliases
	// Grants are by namespace and name.
	Grants immutable.Map[string, immutable.Map[string, rule.Grant]]
	// Classes has the controller of each GatewayClass, and Namespaces the labels of each namespace. Only Kubernetes has them.
	Classes    immutable.Map[string, string]
	Namespaces immutable.Map[string, map[string]string]
}

// Same reports whether two states hold the same objects.
func (s State) Same(o State) bool {
	return s.Gateways.Same(o.Gateways) && s.Sets.Same(o.Sets) && s.BackendTLS.Same(o.BackendTLS) && s.Aliases.ByName.Same(o.Aliases.ByName) &&
		s.Routes.Same(o.Routes) && s.Grants.Same(o.Grants) && s.Classes.Same(o.Classes) && s.Namespaces.Same(o.Namespaces) && s.Running.Same(o.Running)
}

// Own returns a Gateway if its class or revision is ours, a linked ListenerSet if its Gateway is ours, and otherwise nil.
func (s State) Own(name mesh.ObjectName) *rule.Gateway {
	g := s.Gateways.At(name)
	if g == nil {
		return nil
	}
	if IsSet(name) {
		return s.linked(g)
	}
	if controller := s.Classes.At(g.Class); controller == nil && g.Class == mesh.DefaultGatewayClass || controller != nil && *controller == mesh.GatewayController {
		return g
	}
	if s.IstioClass(g.Class) && (s.revisionOf(g) == istiotrust.Revision || s.Running.At(name) != nil) {
		return g
	}
	return nil
}

// Concerns reports whether a parent is a service, or one of our Gateways or ListenerSets.
func (s State) Concerns(p rule.Parent) bool { return p.Host != "" || s.Own(p.Gateway) != nil }

// denied returns why an object may not refer to another, or no problem.
func (s State) denied(at rule.Origin, to rule.Reference) rule.Problem {
	kind, _, _ := strings.Cut(at.Object.Kind, ".")
	from := rule.Reference{Group: apiGroup, Kind: kind, Namespace: at.Object.Namespace}
	if from.Namespace == to.Namespace {
		return rule.Problem{}
	}
	if grants := s.Grants.At(to.Namespace); grants != nil {
		for _, g := range grants.All() {
			if g.Permits(from, to) {
				return rule.Problem{}
			}
		}
	}
	return rule.Problem{Origin: at, Reason: RefNotPermitted,
		Message: fmt.Sprintf("no ReferenceGrant in namespace %s lets a %s of namespace %s use %s %s", to.Namespace, kind, from.Namespace, to.Kind, to.Name)}
}

// deniedBackend is denied for a route's backend at a Gateway. An ExternalName Service must not evade its target's grants.
func (s State) deniedBackend(t *rule.Target) rule.Problem {
	if p := s.deniedHost(t, t.Host); p.Reason != "" {
		return p
	}
	return s.deniedHost(t, s.Aliases.Resolve(t.Host))
}

func (s State) deniedHost(t *rule.Target, host mesh.Host) rule.Problem {
	service, set, ok := mesh.ParseHost(host)
	if !ok {
		return rule.Problem{}
	}
	to := rule.Reference{Kind: config.KindService, Namespace: service.Namespace, Name: service.Name}
	if set {
		to.Group, to.Kind = "multicluster.x-k8s.io", "ServiceImport"
	}
	return s.denied(t.Origin, to)
}

// deniedCertificates returns why a listener may not read its Secrets, or no problem.
func (s State) deniedCertificates(l *rule.Listener) rule.Problem {
	if l.TLS == nil || l.Certificates.Reason != "" {
		return l.Certificates
	}
	for _, credential := range l.TLS.Credentials {
		namespace, name, _ := strings.Cut(credential, "/")
		if p := s.denied(l.Origin, rule.Reference{Kind: "Secret", Namespace: namespace, Name: name}); p.Reason != "" {
			return p
		}
	}
	return rule.Problem{}
}

// permitted returns the valid listeners of a Gateway or ListenerSet whose Secrets may be read.
func (s State) permitted(g *rule.Gateway) (out []rule.Listener) {
	for i := range g.Listeners {
		if l := &g.Listeners[i]; g.Rejected.Reason == "" && l.Rejected.Reason == "" && s.deniedCertificates(l).Reason == "" {
			out = append(out, *l)
		}
	}
	return out
}

// Listen returns the servers of a Gateway and of its ListenerSets, or nil if name is not one of our Gateways. It omits the
// listeners whose Secrets may not be read.
func (s State) Listen(name mesh.ObjectName) *rule.Listen {
	g := s.Own(name)
	if g == nil || IsSet(name) {
		return nil
	}
	out := &rule.Listen{Origin: g.Origin, Since: g.Since, Dedicated: true}
	for _, part := range append([]*rule.Gateway{g}, s.SetsOf(name)...) {
		for _, l := range s.permitted(part) {
			l.PortName = serverName(&l)
			out.Servers = append(out.Servers, l.Server)
		}
	}
	return out
}

// admits reports whether a listener allows routes of a kind and namespace.
func (s State) admits(l *rule.Listener, route mesh.ObjectName) bool {
	if !slices.Contains(l.Kinds, route.Kind) {
		return false
	}
	if !l.AnyNamespace {
		return route.Namespace == l.Object.Namespace
	}
	return s.selects(l.Namespaces, route.Namespace)
}

// selects reports whether a namespace meets all terms of a selector.
func (s State) selects(terms []rule.Requirement, namespace string) bool {
	labels := map[string]string{namespaceName: namespace}
	if known := s.Namespaces.At(namespace); known != nil {
		labels = *known
	} else if s.Namespaces.Len() > 0 {
		return len(terms) == 0 // its labels have not arrived, and a negated term must not admit it meanwhile
	}
	return !slices.ContainsFunc(terms, func(r rule.Requirement) bool { return !r.MetBy(labels) })
}

// attach returns the listeners that one parent reference attaches a route to, or why there are none. The parent must be ours.
func (s State) attach(r *rule.Route, p rule.Parent) (listeners []string, problem rule.Problem) {
	g, named, admitted := s.Own(p.Gateway), false, false
	if IsSet(p.Gateway) && g.Rejected.Reason != "" {
		return nil, rule.Problem{Origin: p.Origin, Reason: NoMatchingParent, Message: fmt.Sprintf("%s is not accepted", p.Gateway)}
	}
	for i := range g.Listeners {
		l := &g.Listeners[i]
		if p.Section != "" && p.Section != l.PortName || p.Port != 0 && p.Port != l.Port {
			continue
		}
		if named = true; !s.admits(l, r.Object) {
			continue
		}
		if admitted = true; slices.ContainsFunc(r.Hosts, func(h mesh.Host) bool { _, ok := rule.Meet(h, l.Hosts[0].Host); return ok }) {
			listeners = append(listeners, serverName(l))
		}
	}
	reason, format := "", ""
	switch {
	case len(listeners) > 0:
		return listeners, rule.Problem{}
	case admitted:
		reason, format = NoMatchingHostname, "no hostname of the route matches a listener of %s %s/%s"
	case named:
		reason, format = NotAllowed, "no listener of %s %s/%s allows this kind of route from this namespace; see its allowedRoutes"
	default:
		reason, format = NoMatchingParent, "%s %s/%s has no listener with this sectionName and port"
	}
	return nil, rule.Problem{Origin: p.Origin, Reason: reason, Message: fmt.Sprintf(format, p.Written.Kind, p.Gateway.Namespace, p.Gateway.Name)}
}

// Gated returns a route as a Gateway serves it, or nil if it is not attached there. r may be nil.
func (s State) Gated(r *rule.Route, gateway mesh.ObjectName) *rule.Gated {
	if r == nil || r.Invalid || IsSet(gateway) || s.Own(gateway) == nil {
		return nil
	}
	out := &rule.Gated{Traffic: r.Traffic, Gateways: []mesh.ObjectName{gateway}}
	for _, p := range r.Parents {
		if s.GatewayOf(p.Gateway) == gateway {
			listeners, _ := s.attach(r, p)
			out.Listeners = append(out.Listeners, listeners...)
		}
	}
	if len(out.Listeners) == 0 {
		return nil
	}
	slices.Sort(out.Listeners)
	out.Listeners = slices.Compact(out.Listeners)
	out.Traffic = withTargets(r.Traffic, func(t *rule.Target) {
		if p := s.deniedBackend(t); p.Reason != "" {
			t.Host, t.Refused = "", "the backend is in another namespace, and no ReferenceGrant permits it"
		}
	})
	return out
}

// withTargets returns a copy of rules after edit has seen each backend and mirror.
func withTargets(t rule.Traffic, edit func(*rule.Target)) rule.Traffic {
	each := func(targets []rule.Target) []rule.Target {
		targets = slices.Clone(targets)
		for i := range targets {
			edit(&targets[i])
		}
		return targets
	}
	t.HTTP, t.TLS, t.TCP = slices.Clone(t.HTTP), slices.Clone(t.TLS), slices.Clone(t.TCP)
	for i := range t.HTTP {
		r := &t.HTTP[i]
		r.Targets, r.Mirrors = each(r.Targets), slices.Clone(r.Mirrors)
		for j := range r.Mirrors {
			edit(&r.Mirrors[j].Target)
		}
	}
	for i := range t.TLS {
		t.TLS[i].Targets = each(t.TLS[i].Targets)
	}
	for i := range t.TCP {
		t.TCP[i].Targets = each(t.TCP[i].Targets)
	}
	return t
}
