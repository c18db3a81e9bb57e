package config

import (
	"maps"
	"slices"
	"strings"

	meshconfig "istio.io/api/mesh/v1alpha1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// maxAliases limits trustDomainAliases: each alias repeats every local principal in a proxy's configuration.
const maxAliases = 16

// annotationNamespaces lists the namespaces that see a Service, separated by commas.
const annotationNamespaces = "networking.istio.io/exportTo"

const exportNote = "namespace names, . for the object's own, * for all, or ~ for none"

// tenancy reads the mesh settings that decide what names mean across namespaces and trust domains.
func (m *maker) tenancy(spec *meshconfig.MeshConfig, out *rule.Mesh) {
	out.Exports = rule.ExportDefaults{
		Services: m.exportDefault(spec.DefaultServiceExportTo, "defaultServiceExportTo"),
		Traffic:  m.exportDefault(spec.DefaultVirtualServiceExportTo, "defaultVirtualServiceExportTo"),
		Policies: m.exportDefault(spec.DefaultDestinationRuleExportTo, "defaultDestinationRuleExportTo"),
	}
	if n := len(spec.TrustDomainAliases); n > maxAliases {
		m.invalid([]any{"spec", "trustDomainAliases"}, "%d aliases, at most %d are allowed", n, maxAliases)
		return
	}
	add := func(alias string, at ...any) {
		if alias == "" || len(alias) > 255 || !identityOnly(alias, "") || alias != strings.ToLower(alias) {
			m.invalid(at, "%q is not a trust domain", alias)("use a lower-case name without spiffe://, path or wildcard, such as old.example.com")
		}
		out.Aliases = append(out.Aliases, alias)
	}
	for i, alias := range spec.TrustDomainAliases {
		add(alias, "spec", "trustDomainAliases", i)
	}
	if domain := spec.TrustDomain; domain != "" && domain != "cluster.local" { // which always means this cluster
		add(domain, "spec", "trustDomain")
	}
	slices.Sort(out.Aliases)
	out.Aliases = slices.Compact(out.Aliases)
}

func isExportTarget(name string) bool {
	return name == "*" || name == "." || name == "~" || mesh.IsLabel(name)
}

func (m *maker) exportDefault(list []string, field string) rule.ExportTo {
	for i, name := range list {
		if !isExportTarget(name) {
			m.invalid([]any{"spec", field, i}, "%q is not a namespace", name)("use %s", exportNote)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(list)))
}

// annotatedExportTo reads the namespaces that see a Service. A bad value is only a warning, because rejecting the Service
// would take it out of the mesh; it matches no namespace.
func (m *maker) annotatedExportTo() []string {
	var out []string
	for name := range strings.SplitSeq(m.meta.Annotations[annotationNamespaces], ",") {
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		if !isExportTarget(name) {
			n, path := m.locate([]any{"metadata", "annotations"})
			m.r.at(n, m.item.ID().String()).level(mesh.LevelWarning, mesh.CodeInvalid, "", path, "%s: %q is not a namespace and is ignored", annotationNamespaces, name)("use %s", exportNote)
			name = "~"
		}
		out = append(out, name)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// oneNamespaceEach rejects authorizers that name one host in different namespaces: a proxy has one Envoy cluster for a host.
func (m *maker) oneNamespaceEach(authorizers map[string]*rule.Authorizer) {
	first := map[mesh.Host]*rule.Authorizer{}
	for _, name := range slices.Sorted(maps.Keys(authorizers)) {
		switch a := authorizers[name]; {
		case a.Namespace == "":
		case first[a.Server.Host] == nil:
			first[a.Server.Host] = a
		case first[a.Server.Host].Namespace != a.Namespace:
			m.invalid([]any{"spec", "extensionProviders"}, "providers %q and %q name host %s in different namespaces", first[a.Server.Host].Name, name, a.Server.Host)(
				"give the two servers different hosts")
		}
	}
}
