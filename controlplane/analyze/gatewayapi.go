package analyze

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/controlplane/world/attach"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// foreign returns the only findings about a Gateway, ListenerSet or route that belongs to another controller. ok is false for any other object.
func (z *Analyzer) foreign(name mesh.ObjectName) (out []mesh.Finding, ok bool) {
	api, a := z.snapshot.GatewayAPI, &analysis{Analyzer: z, object: name}
	if g := api.Gateways.At(name); g != nil && g.Class != "" && api.Own(name) == nil {
		level, fix := mesh.LevelInfo, "to have Isthmus serve it, set gatewayClassName: "+mesh.DefaultGatewayClass
		if z.snapshot.Trust != nil && !z.onKubernetes() { // plain machines have no other controller
			level = mesh.LevelWarning
		} else if g.Class == "istio" {
			fix = "to have Isthmus serve it in place once istiod is gone, set the Helm value gatewayAPI.adoptIstioClass=true"
			if !z.istioGatewayHas(name.Namespace, map[string]string{mesh.LabelGatewayName: name.Name}) {
				level = mesh.LevelWarning
			}
		}
		a.add(level, mesh.CodeListener, at(g.Origin, "spec.gatewayClassName"), fix,
			"class %q does not belong to Isthmus, so the Gateway and its routes are ignored", g.Class)
		return a.out, true
	}
	if set := api.Gateways.At(name); set != nil && attach.IsSet(name) {
		return nil, set.Parent.Kind == "" || api.Gateways.At(set.Parent) != nil && api.Own(set.Parent) == nil
	}
	r := api.Routes.At(name)
	return nil, r != nil && len(r.Parents) > 0 && !slices.ContainsFunc(r.Parents, func(p rule.Parent) bool {
		return api.Concerns(p) || p.Gateway.Name != "" && api.Gateways.At(p.Gateway) == nil || p.Written.Kind == "Service"
	})
}

// apiGateway reports the listeners of one of our Gateways or ListenerSets that are not served.
func (a *analysis) apiGateway(g *rule.Gateway) {
	if len(g.Listeners) == 0 {
		return // it is invalid, and has a finding
	}
	if attach.IsSet(g.Object) {
		if g = a.linkedSet(g); g == nil {
			return
		}
	}
	if p := g.Rejected; p.Reason != "" {
		a.warn(mesh.CodeListener, p.Origin, "correct the field", "%s: no listener is served", p.Message)
		return
	}
	for _, l := range a.snapshot.GatewayAPI.ListenerStatuses(g, nil, a.snapshot) {
		for _, p := range []rule.Problem{l.Rejected, l.Unresolved} {
			unknown := p.Reason == attach.InvalidCertificate && l.Certificates.Reason == "" && a.snapshot.Trust == nil // Secrets are a cluster's
			if p.Reason != "" && !unknown && (p.Reason != attach.RefNotPermitted || !a.coverage.partial) {
				a.warn(mesh.CodeListener, p.Origin, "correct the listener, or create what it refers to", "listener %s: %s", l.PortName, p.Message)
			}
		}
	}
	if a.snapshot.Trust == nil || a.onKubernetes() {
		return // on Kubernetes it has gateways of its own
	}
	if !attach.IsSet(g.Object) && len(a.proxiesOf(g.Object)) == 0 {
		a.warn(mesh.CodeNobodyListens, g.Origin, "run 'isthmus-proxy ingress'", "this cluster has no ingress gateway, so the Gateway has no effect")
	}
	a.refusedAtGateways("keep the host or port in only one Gateway", "listener")
}

// linkedSet returns a ListenerSet as its Gateway has it. If it is not attached, linkedSet reports why, and returns nil.
func (a *analysis) linkedSet(set *rule.Gateway) *rule.Gateway {
	linked, origin := a.snapshot.GatewayAPI.Own(set.Object), at(set.Origin, "spec.parentRef")
	switch {
	case linked == nil:
		a.absent(a.objectAbsence(set.Parent), mesh.CodeNoGateway, origin, set.Parent.String(), func() {
			a.warn(mesh.CodeNoGateway, origin, "create the Gateway, or correct name and namespace", "%s does not exist, so no listener is served", set.Parent)
		})
	case linked.Rejected.Reason != "":
		a.warn(mesh.CodeListener, origin, "correct the Gateway, and admit this namespace in its spec.allowedListeners", "%s: no listener is served", linked.Rejected.Message)
	default:
		return linked
	}
	return nil
}

// apiRoute reports the parents that a route is not attached to, and its backends that fail.
func (a *analysis) apiRoute(r *rule.Route) {
	api := a.snapshot.GatewayAPI
	if r.Invalid {
		return
	}
	if len(r.Parents) == 0 {
		a.warn(mesh.CodeDetached, at(r.Origin, "spec.parentRefs"), "add a Gateway, Service or ServiceImport to parentRefs", "the route has no parent, so it has no effect")
	}
	for _, p := range r.Parents {
		if p.Gateway.Name != "" && api.Gateways.At(p.Gateway) == nil {
			a.absent(a.objectAbsence(p.Gateway), mesh.CodeNoGateway, p.Origin, p.Gateway.String(), func() {
				a.warn(mesh.CodeNoGateway, p.Origin, "create the "+p.Written.Kind+", or correct name and namespace", "%s does not exist, so this route gets no traffic from it", p.Gateway)
			})
		}
	}
	statuses := api.RouteStatus(r, a.snapshot)
	for _, s := range statuses {
		if _, why := a.snapshot.PortsOf(s.Host); s.Host != "" && why != "" && a.hostAbsence(s.Host) != mesh.LevelWarning {
			a.absentHost(s.Host, s.Origin)
		} else if s.Rejected.Reason != "" {
			a.warn(mesh.CodeDetached, s.Origin, "correct the parent reference, or the parent", "%s, so the route is not attached", s.Rejected.Message)
		}
		if p := s.Unresolved; p.Reason == attach.InvalidKind || p.Reason == attach.RefNotPermitted && !a.coverage.partial {
			a.warn(mesh.CodeNoDestination, p.Origin, "correct the reference, or create a ReferenceGrant in the backend's namespace", "%s: the affected requests fail", p.Message)
		} else if p.Reason == attach.UnsupportedProtocol {
			a.warn(mesh.CodeNoDestination, p.Origin, "correct the kind of route, or the port's protocol", "%s: its connections are closed", p.Message)
		}
	}
	a.shadowedAtGateways("attach the routes to one Gateway whose allowedRoutes admits both namespaces")
	d := a.destinations()
	d.failure = "requests to this backend fail"
	for _, t := range r.InMesh {
		a.overridesVirtualServices(t)
		a.shortNameBypass(t, t.Hosts[0], at(r.Origin, "spec.parentRefs"), "make the Service the route's parent: it covers both names")
		for _, h := range a.governed(t.Hosts[0]) {
			d.linked(t, h, t.Hosts[0], a.object.Namespace)
		}
	}
	if len(statuses) > 0 {
		d.unlinked(&r.Traffic, a.object.Namespace, false)
	}
}

// rivals returns the routes of the other API that compete with t for some clients of a host.
func (a *analysis) rivals(t *rule.Traffic, host mesh.Host) (out []mesh.ObjectName) {
	for _, name := range append([]mesh.Host{host}, a.namesGoverned(host)...) {
		rules := a.snapshot.Rules.At(name)
		if rules == nil {
			continue
		}
		for _, w := range rules.Traffic {
			shared := t.Audience == nil || w.Rule.Audience == nil || slices.ContainsFunc(t.Audience, w.Rule.Audience.Has)
			if w.Rule.Attached != t.Attached && shared && !rule.IsWildcard(w.Under) && len(out) < mostListed && !slices.Contains(out, w.Rule.Object) {
				out = append(out, w.Rule.Object)
			}
		}
	}
	return out
}

func (a *analysis) namesGoverned(host mesh.Host) (out []mesh.Host) {
	for _, h := range a.governed(host) {
		out = append(out, h.Name)
	}
	return out
}

const oneAPI = "keep the routes for the host in either VirtualServices or Gateway API routes"

func (a *analysis) overridesVirtualServices(t *rule.Traffic) {
	for _, rival := range a.rivals(t, t.Hosts[0]) {
		a.warn(mesh.CodeTwoAPIs, at(t.Origin, "spec.parentRefs"), oneAPI, "%s also routes %s; this route takes precedence", rival, t.Hosts[0])
	}
}

// overriddenByRoutes is overridesVirtualServices from the VirtualService's side.
func (a *analysis) overriddenByRoutes(t *rule.Traffic) {
	if a.snapshot.GatewayAPI.Routes.Len() == 0 {
		return
	}
	for i, host := range t.Hosts {
		for _, rival := range a.rivals(t, host) {
			a.warn(mesh.CodeTwoAPIs, at(t.Origin, fmt.Sprintf("spec.hosts[%d]", i)), oneAPI, "%s also routes %s and takes precedence", rival, host)
		}
	}
}
