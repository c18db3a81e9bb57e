package config

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// A ServiceEntry may list the name of a Service, as in Istio, but never defines it. Package world ignores such a host, and package
// analyze reports it, because the finding depends on whether the Service exists.

// isServiceHost reports whether a host has the form NAME.NAMESPACE.svc.cluster.local.
func isServiceHost(host string) bool {
	_, clusterSet, ok := mesh.ParseHost(mesh.Host(host))
	return ok && !clusterSet
}

// onlyServiceHosts returns the hosts of a ServiceEntry that lists nothing but names of Services, and nil for any other. No proxy uses
// the ports, addresses or endpoints of such an entry, so they are neither validated nor kept.
func (m *maker) onlyServiceHosts(hosts []string) []*mesh.Service {
	if len(hosts) > maxHosts || slices.ContainsFunc(hosts, func(host string) bool { return !isServiceHost(host) }) {
		return nil
	}
	var out []*mesh.Service
	for _, host := range hosts {
		outside := &mesh.Outside{Object: m.item.ID(), Since: m.item.Created}
		out = append(out, &mesh.Service{Name: mesh.OutsideName(mesh.Host(host)), Outside: outside})
	}
	return out
}
