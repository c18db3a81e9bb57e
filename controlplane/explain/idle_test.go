package explain_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
)

// TestIdle: who could answer and gets nothing is shown with the reason, too.
func TestIdle(t *testing.T) {
	state := east(t)
	trust := *state.Snapshot().Trust
	trust.Members = slices.Clone(trust.Members)
	for i := range trust.Members {
		if trust.Members[i].Name == "north" {
			trust.Members[i].Namespaces = []string{"hr"}
		}
	}
	for _, test := range []struct {
		why    string
		change mesh.Update
		want   string
	}{
		{"the nearest cluster answers", nil, "priority 1: higher priorities are healthy"},
		{"the nearest may not export it", mesh.SetTrust{Trust: &trust}, "cluster north is not allowed to export from namespace shop"},
	} {
		next := state
		if test.change != nil {
			next = next.Apply(test.change)
		}
		var got []string
		for _, s := range ask(t, next, explain.Call{From: "caller-eu-a.shop", Host: "reviews.shop.svc.clusterset.local", Port: 8080}).Shares {
			for _, e := range s.Endpoints {
				if why := e.Idle + e.Excluded; why != "" {
					got = append(got, fmt.Sprintf("%s %s: %s", s.Cluster, e.Name, why))
				}
				if (e.Idle != "") != (e.Healthy && e.Load == 0) {
					t.Errorf("%s: %+v", test.why, e)
				}
			}
		}
		if len(got) == 0 || !strings.HasSuffix(got[0], test.want) {
			t.Errorf("%s: %q, want %q", test.why, got, test.want)
		}
	}
}

// TestPassedOver: why a nearer cluster does not answer is said where it is decided, and only if none of its instances there does.
func TestPassedOver(t *testing.T) {
	for _, test := range []struct {
		healthy uint32
		want    []explain.Rejected
	}{
		{1, nil},
		{0, []explain.Rejected{{Object: "north (eu/eu-c)", Reason: "not ready"}}},
	} {
		state := east(t).Apply(remote("north", slot(0, "eu-c", "v1", test.healthy), slot(1, "eu-c", "v2", 0)))
		got := step(t, ask(t, state, explain.Call{From: "caller-eu-a.shop", Host: "reviews.shop.svc.clusterset.local", Port: 8080}), explain.Locality).Rejected
		if !slices.Equal(got, test.want) {
			t.Errorf("%d of north's instances is ready: %q, want %q", test.healthy, got, test.want)
		}
	}
}
