package analyze

import (
	"fmt"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// routesOnly returns the host of a name that no service defines, if it can have HTTP routes nevertheless.
func (z *Analyzer) routesOnly(name mesh.Host) *translate.Host {
	return z.hosts.routesOnly.get(name, func() *translate.Host {
		if h := build.AnyHost(z.snapshot, name); h != nil && h.RoutesOnly && len(h.Ports) > 0 {
			return h
		}
		return nil
	})
}

// routedByHost returns the host if a VirtualService is meant for requests with that Host header. The name of a Service that
// does not exist is more likely a mistake, and keeps its finding.
func (a *analysis) routedByHost(t *rule.Traffic, name mesh.Host) *translate.Host {
	h := a.routesOnly(name)
	switch {
	case h == nil || len(t.HTTP) == 0:
		return nil
	case h.AliasOf == "" && (inMesh(name) || a.abbreviated(name) != nil):
		return nil
	case a.host(h.AliasOf) == nil && !a.coverage.partial && !a.snapshot.Mesh.ProtocolSettings().RouteByHost:
		return nil
	}
	return h
}

func (z *Analyzer) onPlainMachines() bool {
	return z.snapshot.Trust != nil && !z.snapshot.OnKubernetes()
}

// externalName reports an ExternalName Service whose name only Kubernetes' DNS could resolve.
func (a *analysis) externalName(b *mesh.Bypassed) {
	if to := a.snapshot.Aliases.Resolve(b.ExternalName); to != "" && a.onPlainMachines() && a.host(to) == nil {
		a.warn(mesh.CodeNoDestination, rule.Origin{Path: "spec.externalName"}, "add a ServiceEntry for "+string(to),
			"no Service or ServiceEntry defines %s, so the alias does not resolve outside Kubernetes", to)
	}
}

// serviceEndpoints reports the endpoints of a ServiceEntry that only Kubernetes' DNS could resolve.
func (a *analysis) serviceEndpoints(entry *mesh.Service) {
	for i, e := range entry.Outside.Endpoints {
		if a.onPlainMachines() && e.Address != entry.Name.Name && strings.HasSuffix(e.Address, "."+mesh.ClusterLocalDomain) {
			a.add(mesh.LevelError, mesh.CodeInvalid, rule.Origin{Path: fmt.Sprintf("spec.endpoints[%d].address", i)},
				"route the entry's host to the Service with a VirtualService", "a Service's name can be an endpoint only on Kubernetes")
		}
	}
}
