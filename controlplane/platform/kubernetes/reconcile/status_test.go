package reconcile

import (
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestOf(t *testing.T) {
	wrong := mesh.Finding{Code: "ISM0102", Level: mesh.LevelError, Path: "spec.http[0]", Message: "no route", Fix: "add one"}
	odd := mesh.Finding{Code: "ISM0103", Level: mesh.LevelWarning, Path: "spec", Message: "unused"}
	for name, c := range map[string]struct {
		kind     string
		findings []mesh.Finding
		want     mesh.Condition
	}{
		"well":      {"VirtualService", nil, mesh.Condition{Type: "isthmus.dev/Accepted", True: true, Reason: "Accepted", Message: ""}},
		"odd":       {"VirtualService", []mesh.Finding{odd}, mesh.Condition{Type: "isthmus.dev/Accepted", True: true, Reason: "AcceptedWithWarnings", Message: "ISM0103 spec: unused"}},
		"wrong":     {"VirtualService", []mesh.Finding{odd, wrong}, mesh.Condition{Type: "isthmus.dev/Accepted", True: false, Reason: "Refused", Message: "ISM0103 spec: unused; ISM0102 spec.http[0]: no route (add one)"}},
		"an export": {"ServiceExport", nil, mesh.Condition{Type: "isthmus.dev/Accepted", True: true, Reason: "Accepted", Message: ""}},
	} {
		if got := ConditionOf(c.kind, c.findings); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
	if got := ConditionOf("Gateway", make([]mesh.Finding, 9)).Message; !strings.HasSuffix(got, "and 4 more") {
		t.Errorf("nine findings: %q", got)
	}
}

func TestOrder(t *testing.T) {
	name := func(s string) mesh.ObjectName {
		return mesh.ObjectName{Kind: "VirtualService", Namespace: "shop", Name: s}
	}
	wrong, odd := []mesh.Finding{{Level: mesh.LevelError}}, []mesh.Finding{{Level: mesh.LevelWarning}}
	due := map[mesh.ObjectName]int{name("odd"): 3, name("mended"): 4, name("long refused"): 1, name("refused"): 2}
	got := StatusOrder(due, map[mesh.ObjectName][]mesh.Finding{name("odd"): odd, name("long refused"): wrong, name("refused"): wrong})
	if want := []mesh.ObjectName{name("refused"), name("long refused"), name("mended"), name("odd")}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
