package catalog

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestOldestExportWins(t *testing.T) {
	port := func(name string, number uint32, transport string) mesh.DeclaredPort {
		return mesh.DeclaredPort{Name: name, Number: number, Transport: transport}
	}
	web := []mesh.DeclaredPort{port("web", 80, "TCP"), port("dns", 53, "UDP")}
	trust := &mesh.Trust{Members: []mesh.Member{{Name: "east", Admitted: 100}, {Name: "west", Admitted: 200}}}
	for why, test := range map[string]struct {
		east, west *mesh.Traits
		winner     mesh.ClusterName
		ports      []mesh.DeclaredPort
		reasons    []string
	}{
		"the order of ports is no conflict": {&mesh.Traits{Created: 400, Ports: web}, &mesh.Traits{Created: 300, Ports: []mesh.DeclaredPort{web[1], web[0]}}, "west", []mesh.DeclaredPort{web[1], web[0]}, nil},
		"1970 counts as the admission":      {&mesh.Traits{Created: 150}, &mesh.Traits{Created: 0, Headless: true}, "east", nil, []string{"TypeConflict"}},
		"a tie follows the document":        {&mesh.Traits{Created: 300, AffinitySeconds: 1}, &mesh.Traits{Created: 300, AffinitySeconds: 2}, "east", nil, []string{"SessionAffinityConfigConflict"}},
		"ports that clash by name or number are dropped": {
			&mesh.Traits{Created: 300, Ports: web}, &mesh.Traits{Created: 400, Ports: []mesh.DeclaredPort{port("web", 81, "TCP"), port("other", 80, "TCP"), port("tcp-dns", 53, "TCP")}},
			"east", append(slices.Clone(web), port("tcp-dns", 53, "TCP")), []string{"PortConflict"},
		},
		"an exporter without traits is compared by its TCP ports": {&mesh.Traits{Created: 150, Ports: web, NodeLocal: true}, nil, "east", web, nil},
		"every property has its reason": {
			&mesh.Traits{Created: 300}, &mesh.Traits{Created: 400, AffinitySeconds: 1, NodeLocal: true, Distribution: "PreferClose", Labels: map[string]string{"a": ""}, Annotations: map[string]string{"a": ""}},
			"east", nil, []string{"SessionAffinityConflict", "InternalTrafficPolicyConflict", "TrafficDistributionConflict", "LabelsConflict", "AnnotationsConflict"},
		},
	} {
		west := mesh.Exporter{Cluster: "west", Remote: &mesh.ExportedService{Traits: test.west, Ports: []mesh.Port{{Name: "web", Number: 80}}}}
		for _, east := range []mesh.Exporter{
			{Cluster: "east", Remote: &mesh.ExportedService{Traits: test.east}},
			{Cluster: "east", Local: &mesh.Service{Traits: test.east, Export: &mesh.Export{Created: test.east.Created}}},
		} {
			got := ResolveImport(&mesh.Import{Exporters: []mesh.Exporter{east, west}}, trust)
			var reasons []string
			for _, d := range got.Differences {
				reasons = append(reasons, d.Reason)
			}
			if got.Winner != test.winner || !slices.Equal(got.Ports, test.ports) || !slices.Equal(reasons, test.reasons) {
				t.Errorf("%s: got %+v, want the winner %s, the ports %v and the reasons %q", why, got, test.winner, test.ports, test.reasons)
			}
		}
	}
}
