package view

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestHealthRestsOnErrorsThatClientsSaw(t *testing.T) {
	for name, c := range map[string]struct {
		calls *adminpb.Calls
		want  Health
	}{
		"sessions were cut":                 {&adminpb.Calls{Number: 3, Interrupted: 3}, Degraded},
		"and opened again":                  {&adminpb.Calls{Number: 3, Interrupted: 3, Open: 3, SentPerSecond: 9}, Degraded},
		"one member of three is absent":     {&adminpb.Calls{Number: 1723, Errors: 1723, Excused: 1723, Open: 2, SentPerSecond: 9}, Degraded},
		"sessions hang, and connects fail":  {&adminpb.Calls{Number: 6, Errors: 3, Open: 3}, Failing},
		"requests fail beside a connection": {&adminpb.Calls{Number: 6, Errors: 3, Open: 1, SentPerSecond: 9, Took: []uint64{3}}, Failing},
		"a rare failure":                    {&adminpb.Calls{Number: 1000, Errors: 1}, Well},
	} {
		if _, got := ofStats(&adminpb.Stat{Calls: c.calls}); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestLostAttemptsDoNotSetHealth(t *testing.T) {
	retried := &adminpb.Edge{
		Service: "api", Callers: &adminpb.Calls{Number: 40, Attempts: 80}, Servers: &adminpb.Calls{Number: 40}, Lost: new(uint64(40)),
	}
	road := network{}.add("east", "west", retried).road(func(string) bool { return false })
	callers := callersOf("", "api", &adminpb.EdgesResponse{Edges: []*adminpb.Edge{retried}})
	if road.Health != Well || callers[0].Health != Well || *road.Lost != 40 {
		t.Errorf("the edge is %s with %d lost, and the client %s; want both well, and 40 lost", road.Health, *road.Lost, callers[0].Health)
	}
}
