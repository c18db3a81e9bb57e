package explain_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
)

func TestSharesFollowFailoverAndSpillOver(t *testing.T) {
	const host = "reviews.shop.svc.clusterset.local"
	failed := func(i uint32) mesh.Slot { s := slot(i, "a", "v1", 0); s.Failed = 1; return s }
	ready := func(c mesh.ClusterName) mesh.Update { return remote(c, slot(0, "a", "v1", 1)) }
	split := applied(t, manifest("DestinationRule", "shop/r", fmt.Sprintf(
		"{host: %s, subsets: [{name: w, labels: {%s: west}}, {name: o, labels: {%[2]s: north}}]}", host, mesh.LabelCluster))+
		"\n---\n"+manifest("VirtualService", "shop/r", fmt.Sprintf("{hosts: [%s], http: [{route: ["+
		"{destination: {host: %[1]s, subset: w}, weight: 90}, {destination: {host: %[1]s, subset: o}, weight: 10}]}]}", host)))
	annotated := func(annotation string) []mesh.Update {
		return applied(t, fmt.Sprintf("{apiVersion: networking.istio.io/v1, kind: DestinationRule, "+
			"metadata: {name: r, annotations: {%s}}, spec: {host: %s}}", annotation, host))
	}
	for _, c := range []struct {
		name         string
		updates      []mesh.Update
		want, reason string
	}{
		{"a split has one share for each destination", append(split, ready("west"), ready("north")), "west/w 90 north/o 10", "fails over"},
		{"a failed destination's share moves", append(split, remote("west", failed(0)), ready("north")), "north/o 100 west/w 0", "fails over"},
		{"failed pods spill", append(annotated(`isthmus.dev/failover-threshold: "100"`),
			ready("west"), remote("north", slot(0, "a", "v1", 1), slot(1, "a", "v1", 1), slot(2, "a", "v1", 1), failed(3))),
			"north/ 75 west/ 25", "spills over to west"},
		{"low load does not", append(annotated(`isthmus.dev/spill-on-load: "true"`), ready("west"), ready("north")),
			"north/ 100 west/ 0", "spill-on-load"},
	} {
		a := ask(t, east(t).Apply(c.updates...), explain.Call{From: "caller-eu-a.shop", Host: host, Port: 8080, Path: "/"})
		var got []string
		for _, s := range a.Shares {
			got = append(got, fmt.Sprintf("%s/%s %v", s.Cluster, s.Subset, math.Round(100*s.Predicted)))
			if s.Cluster == "west" && len(s.Endpoints) != 1 {
				t.Errorf("%s: west's slot is listed as %+v", c.name, s.Endpoints)
			}
		}
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if got := step(t, a, explain.Locality).Reason; !strings.Contains(got, c.reason) {
			t.Errorf("%s: the reason %q lacks %q", c.name, got, c.reason)
		}
	}
}
