package rule

import (
	"fmt"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// Reaches reports whether the Gateway may configure the gateways of a namespace. Anyone who can create a pod can copy a label,
// so only the gateways of the mesh's namespace and of Shared, by default Istio's usual ones, serve the Gateways of other namespaces.
func (l *Listen) Reaches(namespace string) bool {
	shared := l.Shared
	if len(shared) == 0 {
		shared = istiotrust.GatewayNamespaces
	}
	return namespace == l.Object.Namespace || namespace == mesh.SystemNamespace || slices.Contains(shared, namespace)
}

// Configures reports whether the Gateway applies to a gateway workload.
func (l *Listen) Configures(w *mesh.Workload) bool {
	if l.Dedicated {
		return l.servedBy(w)
	}
	if w.Name.Namespace == mesh.SystemNamespace {
		return l.Selects(w.Labels)
	}
	if w.ReadsSecrets() && w.Labels[mesh.LabelGatewayName] != "" {
		return false // the pod serves only what its Gateway API Gateway admits
	}
	return l.Reaches(w.Name.Namespace) && (len(l.Labels) == 0 || mesh.Selected(l.Labels, w.Labels))
}

// ExposedPort returns the port number in the Gateway, which clients connect to.
func (s *Server) ExposedPort() uint32 {
	if s.ServicePort != 0 {
		return s.ServicePort
	}
	return s.Port
}

// TargetPorts maps the ports of a gateway's Kubernetes Services to their target ports, where the two differ. If several Services
// have a port, the first decides, as in Istio.
func TargetPorts(w *mesh.Workload, services []*mesh.Service) map[uint32]uint32 {
	targets, seen := map[uint32]uint32{}, map[uint32]bool{}
	for _, s := range services {
		if !s.Listed || s.Name.Namespace != w.Name.Namespace {
			continue
		}
		for _, p := range s.Ports {
			if target := s.TargetPortAt(w, p); target != 0 && !seen[p.Number] {
				if seen[p.Number] = true; target != p.Number {
					targets[p.Number] = target
				}
			}
		}
	}
	return targets
}

// AtTargetPorts returns the Gateways with their servers moved to the [TargetPorts]. It does not modify fronts.
func AtTargetPorts(fronts []*Front, targets map[uint32]uint32) []*Front {
	if len(targets) == 0 {
		return fronts
	}
	out := make([]*Front, len(fronts))
	for i, front := range fronts {
		listen := *front.Listen
		listen.Servers = slices.Clone(listen.Servers)
		for j := range listen.Servers {
			if s := &listen.Servers[j]; targets[s.Port] != 0 {
				s.Port, s.ServicePort = targets[s.Port], s.Port
			}
		}
		out[i] = &Front{Listen: &listen, Routes: front.Routes}
	}
	return out
}

// agentPorts are where the agent in a gateway's pod listens: for Prometheus, for the kubelet and for Envoy's DNS queries.
var agentPorts = []uint32{15020, 15021, uint32(netip.MustParseAddrPort(mesh.ResolverAddress).Port())}

// Unbindable returns why a gateway's pod cannot listen on a server's address, or "". port is the one that it would listen on.
func (s *Server) Unbindable(w *mesh.Workload, port uint32) string {
	bind, err := netip.ParseAddr(s.Bind)
	switch {
	case !w.ReadsSecrets(): // outside Kubernetes, the machine's addresses and ports are unknown
	case slices.Contains(agentPorts, port):
		return fmt.Sprintf("port %d is used by the gateway's agent", port)
	case err == nil && !bind.IsLoopback() && bind != w.Address:
		return "bind address " + s.Bind + " is not the address of the gateway's pod"
	}
	return ""
}

// WithoutUnbindable returns the Gateways without the servers that are [Server.Unbindable]. It does not modify fronts.
// Envoy would reject such a listener, and one tenant's mistake would then keep every new pod of a shared gateway from becoming ready.
func WithoutUnbindable(fronts []*Front, w *mesh.Workload) []*Front {
	unbindable := func(s Server) bool { return s.Unbindable(w, s.Port) != "" }
	out, _ := mapChanged(fronts, func(front *Front) (*Front, bool) {
		if !slices.ContainsFunc(front.Listen.Servers, unbindable) {
			return front, false
		}
		listen := *front.Listen
		listen.Servers = slices.DeleteFunc(slices.Clone(listen.Servers), unbindable)
		return &Front{Listen: &listen, Routes: front.Routes}, true
	})
	return out
}
