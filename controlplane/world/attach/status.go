package attach

import (
	"cmp"
	"fmt"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Mesh is what routes and listeners refer to.
type Mesh interface {
	// PortsOf returns the ports of a Service or ServiceImport, or why the mesh cannot route to it.
	PortsOf(mesh.Host) (ports []mesh.Port, why string)
	// ListenerSecret returns a listener's Secret by NAMESPACE/NAME, or nil while it has not been read.
	ListenerSecret(name string) *mesh.SecretState
}

// ParentStatus is what became of a route at one parent.
type ParentStatus struct {
	rule.Parent
	// Rejected is set if the route is not attached, and Unresolved if some of its requests fail.
	Rejected, Unresolved rule.Problem
}

// RouteStatus returns the status for each parent that [State.Concerns].
func (s State) RouteStatus(r *rule.Route, in Mesh) (out []ParentStatus) {
	for _, p := range r.Parents {
		if !s.Concerns(p) {
			continue
		}
		status := ParentStatus{Parent: p, Unresolved: s.unresolved(r, p, in)}
		if p.Host == "" {
			_, status.Rejected = s.attach(r, p)
		} else {
			status.Rejected = attachToService(r, p, in)
		}
		out = append(out, status)
	}
	return out
}

func attachToService(r *rule.Route, p rule.Parent, in Mesh) rule.Problem {
	match := rule.Match{Port: p.Port, PortName: p.Section}
	ports, why := in.PortsOf(p.Host)
	switch {
	case len(r.TCP) > 0:
		return rule.Problem{Origin: p.Origin, Reason: UnsupportedValue, Message: "a " + p.Object.Kind + " attaches only to Gateways"}
	case why != "":
	case !slices.ContainsFunc(ports, match.ForPort):
		why = fmt.Sprintf("%s has no port with this sectionName and number", p.Host)
	case !slices.ContainsFunc(ports, func(port mesh.Port) bool { return match.ForPort(port) && port.CarriesHTTP() }):
		why = fmt.Sprintf("the port of %s is not HTTP or gRPC; name it http-… or grpc-…, or set appProtocol", p.Host)
	default:
		return rule.Problem{}
	}
	return rule.Problem{Origin: p.Origin, Reason: NoMatchingParent, Message: why}
}

// unresolved returns the first reference of a route that fails at a parent.
func (s State) unresolved(r *rule.Route, p rule.Parent, in Mesh) rule.Problem {
	first := r.Unresolved
	withTargets(r.Traffic, func(t *rule.Target) {
		if first.Reason == "" && p.Host == "" {
			first = s.deniedBackend(t)
		}
		if first.Reason != "" {
			return
		}
		if t.Refused != "" {
			first = rule.Problem{Origin: t.Origin, Reason: InvalidKind, Message: t.Refused}
		} else if ports, why := in.PortsOf(t.Host); !slices.ContainsFunc(ports, func(port mesh.Port) bool { return port.Number == t.Port }) {
			first = rule.Problem{Origin: t.Origin, Reason: BackendNotFound, Message: cmp.Or(why, fmt.Sprintf("%s has no port %d", t.Host, t.Port))}
		} else if r.Object.Kind == config.KindTCPRoute &&
			!slices.ContainsFunc(ports, func(port mesh.Port) bool { return port.Number == t.Port && port.CarriesTCP() }) {
			first = rule.Problem{Origin: t.Origin, Reason: UnsupportedProtocol,
				Message: fmt.Sprintf("port %d of %s is declared as HTTP or gRPC; use an HTTPRoute, or name the port tcp-…", t.Port, t.Host)}
		}
	})
	return first
}

// ListenerStatus is what became of one listener.
type ListenerStatus struct {
	*rule.Listener
	// Routes counts the attached routes.
	Routes int
	// Unresolved is the first problem with its certificates or route kinds.
	Unresolved rule.Problem
	// Served is set if gateways are to accept its connections. Reading is set while that depends on a Secret that has not been read.
	Served, Reading bool
}

// ListenerStatuses returns the status of each listener of one of our Gateways or ListenerSets. routes are those attached to the Gateway.
func (s State) ListenerStatuses(g *rule.Gateway, routes []*rule.Gated, in Mesh) []ListenerStatus {
	out := make([]ListenerStatus, len(g.Listeners))
	for i := range g.Listeners {
		l := &g.Listeners[i]
		status := ListenerStatus{Listener: l, Unresolved: s.deniedCertificates(l)}
		status.Served = g.Rejected.Reason+l.Rejected.Reason+status.Unresolved.Reason == ""
		if status.Served && l.TLS != nil {
			status.readSecrets(in)
		}
		status.Unresolved = cmp.Or(status.Unresolved, l.OtherKinds)
		name := serverName(l)
		for _, r := range routes {
			if slices.Contains(r.Listeners, name) {
				status.Routes++
			}
		}
		out[i] = status
	}
	return out
}

func (l *ListenerStatus) readSecrets(in Mesh) {
	for _, name := range l.TLS.Credentials {
		state, why := in.ListenerSecret(name), ""
		l.Served = l.Served && state.ListenerCredential() != nil
		switch {
		case state == nil:
			l.Reading = true
			continue
		case state.Problem == mesh.SecretMissing:
			why = "does not exist"
		case state.Problem == mesh.SecretForbidden:
			why = "cannot be read: the control plane lacks RBAC permission, which the Deployment isthmus-provisioner grants in the namespaces of the Helm value gatewayAPI.namespaces"
		case state.Problem != "":
			why = "is " + string(state.Problem) + ": " + state.Detail
		case state.Credential.OnlyCAs:
			why = "has no tls.crt and tls.key"
		default:
			continue
		}
		if state.ListenerCredential() != nil {
			why += "; its last valid certificate is still served"
		}
		l.Unresolved = cmp.Or(l.Unresolved, rule.Problem{Origin: l.Origin, Reason: InvalidCertificate, Message: "Secret " + name + " " + why})
	}
}
