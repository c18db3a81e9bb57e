package world

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// This file links BackendTLSPolicies: it decides which one governs a Service port, resolves its CAs, and finds the
// Gateways that it applies to. It is pure. Envoy clusters, findings and status conditions all come from it, so they agree.

// BackendTLS are the TLS settings of one gateway, by backend and Service port.
type BackendTLS map[mesh.Host]map[uint32]*rule.ClientTLS

// BackendTLSFor returns the settings of a gateway. reading is set while they depend on a ConfigMap that has not been read.
func BackendTLSFor(s *Snapshot, gateway *mesh.Workload) (out BackendTLS, reading bool) {
	if s.GatewayAPI.BackendTLS.Len() == 0 || !gateway.Ingress {
		return nil, false
	}
	out, targeted := BackendTLS{}, byTarget(s)
	for _, front := range s.Fronts.All() {
		if front.Listen == nil || !front.Listen.Configures(gateway) {
			continue
		}
		for to := range backends(front) {
			grpc := to.Object.Kind == config.KindGRPCRoute
			if known := out[to.Host][to.Port]; known != nil {
				known.GRPC = known.GRPC || grpc
				continue
			}
			p := targeted.governing(s, to)
			if p == nil {
				continue
			}
			if out[to.Host] == nil {
				out[to.Host] = map[uint32]*rule.ClientTLS{}
			}
			cas := resolveCAs(s, p)
			out[to.Host][to.Port], reading = settingsOf(p, cas.pem), reading || cas.reading
			out[to.Host][to.Port].GRPC = grpc
		}
	}
	return out, reading
}

func settingsOf(p *rule.BackendTLS, cas []byte) *rule.ClientTLS {
	if p.TLS == nil || len(p.CARefs) > 0 && len(cas) == 0 {
		return &rule.ClientTLS{Origin: p.Origin, Mode: rule.SimpleTLS, Unusable: true}
	}
	out := *p.TLS
	out.CAs = cas
	return &out
}

// backends yields the backends and mirrors of a Gateway API Gateway. It omits the routes that only pass their clients' TLS through.
func backends(front *rule.Front) iter.Seq[*rule.Target] {
	return func(yield func(*rule.Target) bool) {
		if front.Listen == nil || !front.Listen.Dedicated {
			return
		}
		for _, route := range front.Routes {
			originates := func(l rule.Server) bool { return !l.Passes && slices.Contains(route.Listeners, l.PortName) }
			if !slices.ContainsFunc(front.Listen.Servers, originates) {
				continue
			}
			for _, t := range targetsOf(&route.Traffic) {
				if !yield(t) {
					return
				}
			}
		}
	}
}

func targetsOf(t *rule.Traffic) (out []*rule.Target) {
	for i := range t.HTTP {
		for j := range t.HTTP[i].Targets {
			out = append(out, &t.HTTP[i].Targets[j])
		}
		for j := range t.HTTP[i].Mirrors {
			out = append(out, &t.HTTP[i].Mirrors[j].Target)
		}
	}
	for i := range t.TCP {
		for j := range t.TCP[i].Targets {
			out = append(out, &t.TCP[i].Targets[j])
		}
	}
	return out
}

// section is a named port of a Service, or the whole Service.
type section struct {
	host mesh.Host
	port string
}

// winners has the oldest policy of each target.
type winners map[section]*rule.BackendTLS

func byTarget(s *Snapshot) winners {
	out := winners{}
	for _, p := range s.GatewayAPI.BackendTLS.All() {
		for _, t := range p.Targets {
			at := section{t.Host, t.Section}
			if other := out[at]; other == nil || cmp.Or(mesh.CompareAge(p.Since, other.Since), cmp.Compare(p.Object.Name, other.Object.Name)) < 0 {
				out[at] = p
			}
		}
	}
	return out
}

// governing returns the policy for a backend, or nil.
func (w winners) governing(s *Snapshot, to *rule.Target) *rule.BackendTLS {
	for _, port := range portsOf(s, to.Host) {
		if port.Number == to.Port {
			return cmp.Or(w[section{to.Host, port.Name}], w[section{host: to.Host}])
		}
	}
	return nil
}

// portsOf returns the ports of a Service of this cluster.
func portsOf(s *Snapshot, host mesh.Host) []mesh.Port {
	if name, imported, ok := mesh.ParseHost(host); ok && !imported && s.Services.At(name) != nil {
		return s.Services.At(name).Ports
	}
	return nil
}

// BackendTLSStatus is what became of one policy.
type BackendTLSStatus struct {
	// Gateways are those of ours that route to a targeted Service, sorted.
	Gateways []mesh.ObjectName
	// Rejected is set if the policy is not accepted, and Unresolved if one of its CA references is invalid.
	Rejected, Unresolved rule.Problem
	// Reading is set while those depend on a ConfigMap that has not been read.
	Reading bool
}

// BackendTLSStatusOf returns the status of a policy in a snapshot.
func BackendTLSStatusOf(s *Snapshot, p *rule.BackendTLS) BackendTLSStatus {
	cas := resolveCAs(s, p)
	out := BackendTLSStatus{Unresolved: cas.problem, Reading: cas.reading}
	for name, front := range s.Fronts.All() {
		for to := range backends(front) {
			if slices.ContainsFunc(p.Targets, func(t rule.Parent) bool { return t.Host == to.Host }) {
				out.Gateways = append(out.Gateways, name)
				break
			}
		}
	}
	slices.SortFunc(out.Gateways, func(a, b mesh.ObjectName) int { return cmp.Compare(a.String(), b.String()) })
	targeted := byTarget(s)
	for _, t := range p.Targets {
		out.Rejected = cmp.Or(out.Rejected, targeted.attach(s, p, t))
	}
	if out.Rejected.Reason == "" && cas.problem.Reason != "" && len(cas.pem) == 0 && !cas.reading {
		out.Rejected = rule.Problem{Origin: cas.problem.Origin, Reason: NoValidCA, Message: "no CA is valid, so requests to the targets fail"}
	}
	return out
}

// attach returns why a policy does not apply to one of its targets, or no problem.
func (w winners) attach(s *Snapshot, p *rule.BackendTLS, t rule.Parent) rule.Problem {
	name, _ := mesh.ServiceOf(t.Host)
	ports, winner := portsOf(s, t.Host), w[section{t.Host, t.Section}]
	switch {
	case len(ports) == 0:
		return rule.Problem{Origin: t.Origin, Reason: TLSTargetNotFound, Message: fmt.Sprintf("the mesh has no Service %s in this cluster", name)}
	case t.Section != "" && !slices.ContainsFunc(ports, func(port mesh.Port) bool { return port.Name == t.Section }):
		return rule.Problem{Origin: t.Origin, Reason: TLSTargetNotFound, Message: fmt.Sprintf("Service %s has no port named %q", name, t.Section)}
	case winner != nil && winner.Object != p.Object:
		return rule.Problem{Origin: t.Origin, Reason: TLSConflicted,
			Message: fmt.Sprintf("%s has this target and takes precedence", winner.Object)}
	}
	return rule.Problem{}
}
