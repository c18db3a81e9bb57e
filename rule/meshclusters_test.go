package rule

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestMeshClustersWidenOnlyLocalPrincipals(t *testing.T) {
	p := Principals{Federation: "f.test", Domain: "east.f.test", Mesh: &Mesh{}}
	p.Mesh.Localities.Boundaries = &mesh.MeshBoundary{Clusters: []string{"*", "east", "west"}}
	const path, west = "/ns/shop/sa/web", "west.f.test"
	for id, want := range map[Identity][]Identity{
		{Path: path}:                        {{Domain: west, Path: path}},
		{Ends: path}:                        {{Domain: west, Path: "/**" + path}, {Domain: west, Path: path}},
		{Domain: "east.f.test", Path: path}: nil,
		{Domain: west, Path: path}:          nil,
		{Like: "east*", Path: path}:         nil,
	} {
		if got, _ := p.callers(Callers{Any: []Identity{id}}); !slices.Equal(got.Any[1:], want) {
			t.Errorf("%+v also means %+v, want %+v", id, got.Any[1:], want)
		}
	}
}
