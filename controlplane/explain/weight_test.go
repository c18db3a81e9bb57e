package explain_test

import (
	"math"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/internal/hint"
)

func TestSimulatedWeightBelongsToOneRuleOfAnHTTPRoute(t *testing.T) {
	const backends = "backendRefs: [{name: ratings, port: 8080}, " +
		"{group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews, port: 8080, weight: 0}]"
	file := explain.Change{Kind: explain.File, A: "f.yaml", Content: []byte("apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\n" +
		"metadata: {name: a}\nspec: {parentRefs: [{group: '', kind: Service, name: ratings}], " +
		"rules: [{matches: [{path: {value: /pay}}], " + backends + "}, {" + backends + "}]}\n")}
	weight := explain.Change{Kind: explain.Weight, A: "shop", B: "a", Subset: "serviceimport/reviews", W: 30}
	if _, err := explain.Apply(east(t), []explain.Change{file, weight}, nil, "shop"); !strings.Contains(hint.Of(err), "weight:shop/a/") {
		t.Errorf("two rules could be meant: got %v, hint %q", err, hint.Of(err))
	}
	weight.Route = "rules[1]"
	state, err := explain.Apply(east(t), []explain.Change{file, weight}, nil, "shop")
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]float64{"/": 0.3, "/pay": 0} {
		got := 0.0
		for _, s := range ask(t, state, explain.Call{From: "caller.shop", Host: "ratings", Path: path}).Shares {
			if s.Host == name("reviews").ClusterSetHost() {
				got += s.Predicted
			}
		}
		if math.Abs(got-want) > 1e-9 {
			t.Errorf("%s: reviews gets %v, want %v", path, got, want)
		}
	}
}
