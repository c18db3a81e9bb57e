package streamplan

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestListingChangesWhenAnOutdatedSlotCouldLeadNowhere(t *testing.T) {
	type edit func(*mesh.ExportedService)
	nothing := func(*mesh.ExportedService) {}
	zonal := func(s *mesh.ExportedService) {
		s.DestinationRules = [][]byte{[]byte(`{"subsets":[{"labels":{"` + mesh.LabelZone + `":"a"}}]}`)}
	}
	twoAccounts := func(s *mesh.ExportedService) { s.Identities = []string{"shop/a", "shop/b"} }
	v2 := map[string]string{"version": "v2"}
	add := func(slot mesh.Slot) edit { return func(s *mesh.ExportedService) { s.Slots = append(s.Slots, slot) } }
	for what, test := range map[string]struct {
		given, change edit
		listed        bool
	}{
		"a rollout":                   {nothing, func(s *mesh.ExportedService) { s.Slots[0].Index, s.Slots[0].Generation = 1, 7 }, false},
		"a scale-up":                  {nothing, func(s *mesh.ExportedService) { add(s.Slots[0])(s) }, false},
		"a new version that starts":   {nothing, add(mesh.Slot{Labels: v2, Total: 1}), false},
		"a new version that is ready": {nothing, add(mesh.Slot{Labels: v2, Healthy: 1}), true},
		"a blue-green switch":         {nothing, func(s *mesh.ExportedService) { s.Slots[0].Labels = v2 }, true},
		"one of two versions fails":   {add(mesh.Slot{Labels: v2, Healthy: 1}), func(s *mesh.ExportedService) { s.Slots[0].Healthy = 0 }, true},
		"one port fails":              {nothing, func(s *mesh.ExportedService) { s.Slots[0].Down = []uint32{81} }, true},
		"a port is renumbered":        {nothing, func(s *mesh.ExportedService) { s.Ports[0].Number = 8080 }, true},
		"pods lose their sidecar":     {nothing, func(s *mesh.ExportedService) { s.Slots[0].Edge = true }, true},
		"another service account":     {nothing, func(s *mesh.ExportedService) { s.Identities = []string{"shop/b"} }, true},
		"another zone":                {nothing, func(s *mesh.ExportedService) { s.Slots[0].Zone = "b" }, false},
		"another zone, with subsets":  {zonal, func(s *mesh.ExportedService) { s.Slots[0].Zone = "b" }, true},
		"perhaps the other account":   {twoAccounts, func(s *mesh.ExportedService) { s.Slots[0].Index = 1 }, true},
	} {
		exported := func() *mesh.ExportedService {
			s := &mesh.ExportedService{
				Ports: []mesh.Port{{Number: 80}, {Number: 81}}, Identities: []string{"shop/a"},
				Slots: []mesh.Slot{{Zone: "a", Labels: map[string]string{"version": "v1"}, Healthy: 1, Total: 1}},
			}
			test.given(s)
			return s
		}
		next := exported()
		test.change(next)
		if got := !sameListing(exported(), next); got != test.listed {
			t.Errorf("%s: the listing changes: %t, want %t", what, got, test.listed)
		}
	}
}
