package analyze

import (
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/rule"
)

const codeHubOutside = "ISM0339"

// boundaryEntries reports the entries of a host's boundary that match no member, which are usually misspelt, and the hubs that it
// lacks. b may be nil.
func (a *analysis) boundaryEntries(b *mesh.Boundary, host mesh.Host) {
	trust := a.snapshot.Trust
	if b == nil || trust == nil {
		return
	}
	setting, path := mesh.BoundaryAnnotation, "metadata.annotations"
	if field, _, _ := strings.Cut(b.By, " "); field != setting {
		setting, path = field, field
	}
	check := func(kind string, names []string, of func(mesh.Member) string) {
		for _, name := range names {
			if !slices.ContainsFunc(trust.Members, func(m mesh.Member) bool { return of(m) == name }) {
				a.warn(mesh.CodeAnnotation, rule.Origin{Path: path}, "use a name from 'isthmus cluster list'",
					"%s: the federation has no %s %.64q, so this entry allows nothing", setting, kind, name)
			}
		}
	}
	check("cluster", b.Clusters, func(m mesh.Member) string { return string(m.Name) })
	check("region", b.Regions, func(m mesh.Member) string { return m.Region })

	service, _, _ := mesh.ParseHost(host)
	imported, carried := a.snapshot.Imports.At(service), map[string][]string{}
	for _, m := range trust.Members {
		if len(m.Via) > 0 && (rule.IsWildcard(host) || imported != nil && imported.Exporter(m.Name) != nil) {
			for _, hub := range tunnels.HubsOutside(trust, m.Name, mesh.Boundaries{b}) {
				carried[hub] = append(carried[hub], string(m.Name))
			}
		}
	}
	for _, hub := range slices.Sorted(maps.Keys(carried)) {
		a.warn(codeHubOutside, rule.Origin{Path: path}, "run 'isthmus cluster set-gateway --via HUB' there, with hubs inside the boundary",
			"encrypted traffic to %s passes through hub %s, which is outside the boundary", hint.Several(carried[hub], mostListed), hub)
	}
}
