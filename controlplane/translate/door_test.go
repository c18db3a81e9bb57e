package translate_test

import (
	"fmt"
	"testing"

	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func TestServersOfAPortShareTheWorkForTheirConnectionManager(t *testing.T) {
	allocations := func(servers int) float64 {
		d := &Door{Port: 443}
		for i := range servers {
			d.Ways = append(d.Ways, &Way{Port: 443, Name: fmt.Sprint("server", i)})
		}
		return testing.AllocsPerRun(3, func() { d.Resources(&mesh.Trust{Self: "east"}, nil, rule.Guard{}, nil) })
	}
	first := allocations(1)
	if further := (allocations(101) - first) / 100; further > first/4 {
		t.Errorf("the first server takes %.0f allocations, and each further one %.0f", first, further)
	}
}
