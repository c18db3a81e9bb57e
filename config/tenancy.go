package config

import (
	"slices"
	"strings"

	meshconfig "istio.io/api/mesh/v1alpha1"

	"isthmus.dev/isthmus/rule"
)

// maxAliases limits trustDomainAliases: each alias repeats every local principal in a proxy's configuration.
const maxAliases = 16

// tenancy reads the mesh settings that decide what names mean across namespaces and trust domains.
func (m *maker) tenancy(spec *meshconfig.MeshConfig, out *rule.Mesh) {
	if n := len(spec.TrustDomainAliases); n > maxAliases {
		m.invalid([]any{"spec", "trustDomainAliases"}, "%d aliases, at most %d are allowed", n, maxAliases)
		return
	}
	for i, alias := range spec.TrustDomainAliases {
		if alias == "" || len(alias) > 255 || !identityOnly(alias, "") || alias != strings.ToLower(alias) {
			m.invalid([]any{"spec", "trustDomainAliases", i}, "%q is not a trust domain", alias)("write a lower-case name without spiffe://, path or wildcard, such as old.example.com")
		}
	}
	out.Aliases = slices.Compact(slices.Sorted(slices.Values(spec.TrustDomainAliases)))
}
