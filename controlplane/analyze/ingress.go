package analyze

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/nearest"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// listen finds what is wrong with the servers of a gateway object: that no gateway has them, that others have their place, and that
// they lack a certificate, or have one that clients refuse.
func (a *analysis) listen(l *rule.Listen) {
	if a.snapshot.Trust != nil && len(a.listeners(l)) == 0 {
		a.warn(mesh.CodeNobodyListens, at(l.Origin, "spec.selector"), "correct the selector, usually istio: ingressgateway; ingress and egress gateways do not run on Kubernetes yet",
			"no ingress gateway in this cluster matches the selector, so the Gateway has no effect")
	}
	var fronts []*rule.Front
	for _, front := range a.snapshot.Fronts.All() {
		if front.Listen != nil && slices.ContainsFunc(mesh.GatewayLabels(l.Labels), func(labels map[string]string) bool { return together(front.Listen.Labels, labels) }) {
			fronts = append(fronts, front)
		}
	}
	build.SortFronts(fronts)
	_, refused := translate.Ways(fronts)
	for _, r := range refused {
		if r.At.Object == l.Object {
			a.warn(mesh.CodeServerTaken, r.At, "keep the host or port in only one of the two servers", "%s: this server is ignored", r.Why)
		}
	}
	if a.snapshot.Trust == nil {
		return // secrets and workloads are a cluster's
	}
	for i := range l.Servers {
		switch s := &l.Servers[i]; {
		case s.TLS != nil:
			a.shown(s)
		case s.Mesh && len(a.listeners(l)) > 0 && !a.led(l, s.Port):
			a.warn(mesh.CodeDoorMissed, s.Origin, fmt.Sprintf("apply a Service in namespace %s or %s that selects the gateway and has port %d", mesh.SystemNamespace, mesh.IstioNamespace, s.Port),
				"the server accepts only mesh workloads, but no Service routes their traffic to the gateway")
		}
	}
}

// led tells whether a Service leads workloads to a port of a gateway that the object is for.
func (a *analysis) led(l *rule.Listen, port uint32) bool {
	for _, w := range a.listeners(l) {
		if serving := a.snapshot.Serving.At(w.Name); serving != nil {
			for _, s := range serving.Services {
				if slices.ContainsFunc(s.Ports, func(p mesh.Port) bool { return w.TargetPort(p) == port }) {
					return true
				}
			}
		}
	}
	return false
}

// leadsToGateway finds ports of a service that lead workloads past the one that its gateway has opened for them.
func (a *analysis) leadsToGateway(s *mesh.Service) {
	backends := a.snapshot.Backends.At(s.Name)
	if backends == nil || len(backends.Instances) == 0 || !backends.Instances[0].Ingress {
		return
	}
	w, open := backends.Instances[0], map[uint32]bool{}
	for _, front := range build.Fronts(a.snapshot, w.Labels) {
		for i := range front.Listen.Servers {
			open[front.Listen.Servers[i].Port] = true
		}
	}
	for i, p := range slices.Concat(s.Ports, s.UDP) {
		if to := w.TargetPort(p); open[p.Number] && !open[to] {
			a.warn(mesh.CodeDoorMissed, rule.Origin{Path: fmt.Sprintf("spec.ports[%d].targetPort", i)}, fmt.Sprintf("set targetPort: %d", p.Number),
				"the Gateway listens on port %d, but the Service targets port %d", p.Number, to)
		}
	}
}

// at is another place in the same object.
func at(o rule.Origin, path string) rule.Origin {
	o.Path = path
	return o
}

// listeners are the gateways of this cluster that have the labels.
func (a *analysis) listeners(l *rule.Listen) []*mesh.Workload {
	return slices.DeleteFunc(slices.Clone(a.ingress()), func(w *mesh.Workload) bool { return !l.Selects(w.Labels) })
}

// together tells whether one gateway may have the labels of both.
func together(a, b map[string]string) bool {
	for k, v := range a {
		if other, ok := b[k]; ok && other != v {
			return false
		}
	}
	return true
}

// shown finds what is wrong with the certificates of a server.
func (a *analysis) shown(s *rule.Server) {
	find := build.Credential(a.snapshot)
	place := at(s.Origin, s.Path+".tls.credentialName")
	if name := translate.Lacking(s.TLS, find); name != "" {
		why, fix := "the gateway has no secret named "+name, "isthmus secret create tls "+name+" --cert FILE --key FILE"
		if find(name) != nil {
			why, fix = "secret "+name+" has no CA to verify client certificates", fix+" --ca FILE"
		} else if elsewhere := a.elsewhere(name); elsewhere != "" {
			why = fmt.Sprintf("secret %s is in namespace %s, but gateways read secrets only from %s", name, elsewhere, mesh.SystemNamespace)
		} else if like := nearest.Of(name, a.secrets(), 1); len(like) > 0 {
			fix = "did you mean " + like[0] + "? " + fix
		}
		a.warn(mesh.CodeNoCredential, place, fix, "%s: the server accepts no connections", why)
		return
	}
	for _, scope := range s.Hosts {
		if scope.Host == "*" {
			continue
		}
		var names []string
		if !slices.ContainsFunc(s.TLS.Credentials, func(name string) bool {
			names = append(names, find(name).Hosts...)
			return find(name).For(scope.Host)
		}) {
			a.warn(mesh.CodeOtherHost, place, "use a certificate for "+string(scope.Host), "the certificate is for %s, not for %s: clients will reject it", strings.Join(names, ", "), scope.Host)
		}
	}
}

// secrets are the names of those that gateways read, sorted.
func (a *analysis) secrets() []string {
	var out []string
	for name := range a.snapshot.Credentials.Keys() {
		if name.Namespace == mesh.SystemNamespace {
			out = append(out, name.Name)
		}
	}
	slices.Sort(out)
	return out
}

// elsewhere is a namespace that has a secret of the name; empty if none does.
func (a *analysis) elsewhere(name string) string {
	var out []string
	for of := range a.snapshot.Credentials.Keys() {
		if of.Name == name {
			out = append(out, of.Namespace)
		}
	}
	if len(out) == 0 {
		return ""
	}
	return slices.Min(out)
}

// gated finds what is wrong with rules behind gateways: that there is no such gateway, that it does not serve the host, and
// destinations that there are not.
func (a *analysis) gated(g *rule.Gated) {
	var servers []*rule.Server
	missing := false
	for _, name := range g.Gateways {
		front := a.snapshot.Fronts.At(name)
		if front == nil || front.Listen == nil {
			missing = true
			if a.snapshot.Trust != nil || a.listening() > 0 {
				a.warn(mesh.CodeNoGateway, at(g.Origin, "spec.gateways"), "create the Gateway, or correct the name; use NAMESPACE/NAME for a Gateway in another namespace",
					"%s does not exist, so these routes get no traffic from it", name)
			}
			continue
		}
		for i := range front.Listen.Servers {
			servers = append(servers, &front.Listen.Servers[i])
		}
	}
	for _, host := range g.Hosts {
		if !missing && !slices.ContainsFunc(servers, func(s *rule.Server) bool {
			return slices.ContainsFunc(s.Hosts, func(scope rule.Pattern) bool {
				_, ok := rule.Meet(host, scope.Host)
				return ok && (scope.Namespace == "" || scope.Namespace == g.Object.Namespace)
			})
		}) && !inMesh(host) {
			a.warn(mesh.CodeNotServed, at(g.Origin, "spec.hosts"), "add the host to a server of the Gateway", "no server of the bound Gateways lists host %s, so it is not served", host)
		}
	}
	var ports []mesh.Port
	for _, s := range servers {
		p := mesh.Port{Number: s.Port, Protocol: mesh.HTTP}
		if s.Whole {
			p.Protocol = mesh.TCP
		}
		if s.Passes {
			p.Name = "tls" // so that rules by server name are for it
		}
		if !slices.Contains(ports, p) {
			ports = append(ports, p)
		}
	}
	a.claimed(g)
	idle := func(first rule.Origin, what string, routed func(*rule.Server) bool) {
		if !missing && !slices.ContainsFunc(servers, routed) {
			a.warn(mesh.CodeNoProtocol, first, "use the route type that matches the server's protocol, or change the protocol in the Gateway", "no server of the bound Gateways routes %s, so these routes have no effect there", what)
		}
	}
	if len(g.HTTP) > 0 {
		idle(g.HTTP[0].Origin, "requests", func(s *rule.Server) bool { return !s.Whole })
	}
	if len(g.TLS) > 0 {
		idle(g.TLS[0].Origin, "TLS passthrough traffic", func(s *rule.Server) bool { return s.Passes })
	}
	if len(g.TCP) > 0 {
		idle(g.TCP[0].Origin, "connections", func(s *rule.Server) bool { return s.Whole && !s.Passes })
	}
	a.targets(&g.Traffic, &translate.Host{Ports: ports}, "", map[string]bool{})
}

// listening counts the gateway objects that there are.
func (a *analysis) listening() int {
	n := 0
	for _, front := range a.snapshot.Fronts.All() {
		if front.Listen != nil {
			n++
		}
	}
	return n
}

// inMesh tells whether a host is that of a service: a rule for callers in the mesh has it beside those of a gateway.
func inMesh(host mesh.Host) bool {
	_, _, ok := mesh.ParseHost(host)
	return ok
}

// aroundFront are the objects on the other side of the gateways that an object is or names.
func aroundFront(s *world.Snapshot, name mesh.ObjectName, found map[mesh.ObjectName]bool) {
	front := s.Fronts.At(name)
	if front == nil {
		return
	}
	for _, rules := range front.Routes {
		found[rules.Object] = true
	}
	for other, f := range s.Fronts.All() {
		if f.Listen != nil {
			found[other] = true // it may have a port or a host that this one had
		}
	}
}
