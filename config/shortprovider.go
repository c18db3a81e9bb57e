package config

import (
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// isShortName reports whether a host is one DNS label, and no number.
func isShortName(host string) bool {
	return mesh.IsLabel(host) && strings.Trim(host, "0123456789") != ""
}

// omitShortNamed removes the authorizers whose service is a short name. Istio accepts such a provider, never finds its service, and
// denies whatever failOpen says. A CUSTOM policy without a provider does the same here.
func (m *maker) omitShortNamed(authorizers map[string]*rule.Authorizer) {
	for _, name := range slices.Sorted(maps.Keys(authorizers)) {
		if host := authorizers[name].Server.Host; isShortName(string(host)) {
			m.warning(mesh.CodeNoProvider, []any{"spec", "extensionProviders"},
				"provider %q is ignored, because its service %q is a short name: as in Istio, its CUSTOM policies deny all matching traffic",
				name, host)("use the full name, %s.NAMESPACE.%s", host, mesh.ClusterLocalDomain)
			delete(authorizers, name)
		}
	}
}
