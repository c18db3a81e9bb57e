package admin

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
)

func TestServiceIsListedAsExportedOnlyWithAGrant(t *testing.T) {
	name := mesh.ServiceName{Namespace: "shop", Name: "ratings"}
	for granted, want := range map[string]bool{"shop": true, "*": true, "bank": false} {
		snapshot := member(granted)
		snapshot.Services = snapshot.Services.With(map[mesh.ServiceName]*mesh.Service{name: {Name: name, Export: &mesh.Export{}}})
		got := services(snapshot, map[mesh.ServiceName]bool{name: true}, time.Now())
		if len(got) != 1 || got[0].GetExported() != want {
			t.Errorf("with a grant for %q: got %v, want one service with exported=%t", granted, got, want)
		}
	}
}
