package analyze

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// entry finds hosts and addresses that another entry has already, and servers that are the mesh's own.
func (a *analysis) entry(all []*mesh.Service) {
	for i, s := range all {
		at := rule.Origin{Path: fmt.Sprintf("spec.hosts[%d]", i)}
		if service, _, ok := mesh.ParseHost(mesh.Host(s.Name.Name)); ok {
			a.serviceHost(service, at)
		} else {
			a.enteredHost(s, at)
		}
	}
	if len(all) > 0 && all[0].Outside != nil {
		a.serviceEndpoints(all[0])
	}
	a.eastWestAddresses(all)
}

// serviceHost reports a ServiceEntry's host that is the name of a Service. Istio prefers the Service too. Without one Istio uses
// the entry, and its clients would lose the host, so that is an error.
func (a *analysis) serviceHost(service mesh.ServiceName, at rule.Origin) {
	if a.snapshot.Services.At(service) == nil {
		a.add(mesh.LevelError, mesh.CodeInvalid, at, "create the Service, or use another domain",
			"host %q is reserved for the Service of that name, which was not found", service.LocalHost())
		return
	}
	a.warn(mesh.CodeSecondEntry, at, "remove the host from the ServiceEntry",
		"Service %s/%s takes precedence for all clients, so the ServiceEntry has no effect on %s",
		service.Namespace, service.Name, service.LocalHost())
}

// eastWestAddresses finds the gateways of this and other clusters among the addresses. It is an error, unlike all else that depends on others: no
// change of anything else makes it right.
func (a *analysis) eastWestAddresses(all []*mesh.Service) {
	if a.snapshot.Trust == nil || len(all) == 0 {
		return
	}
	refuse := func(address, path string) {
		for _, m := range a.snapshot.Trust.Members {
			if slices.ContainsFunc(m.Gateways, func(g mesh.Gateway) bool { return g.Address.Addr().String() == address }) {
				a.add(mesh.LevelError, mesh.CodeOfGateway, rule.Origin{Path: path}, "refer to the remote service by its clusterset.local name", "%s is the address of an east-west gateway of cluster %s", address, m.Name)
			}
		}
	}
	for i, address := range all[0].Outside.Addresses {
		refuse(address.String(), fmt.Sprintf("spec.addresses[%d]", i))
	}
	for i, e := range all[0].Outside.Endpoints {
		refuse(e.Address, fmt.Sprintf("spec.endpoints[%d].address", i))
	}
}
