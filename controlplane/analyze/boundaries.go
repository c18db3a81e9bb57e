package analyze

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/boundary"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// boundaryEntries reports the entries of a boundary that match no member, which are usually misspelt. b may be nil.
func (a *analysis) boundaryEntries(b *boundary.Boundary) {
	trust := a.snapshot.Trust
	if b == nil || trust == nil {
		return
	}
	setting, path := boundary.Annotation, "metadata.annotations"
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
}
