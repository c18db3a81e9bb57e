package kube

import (
	"testing"

	"isthmus.dev/isthmus/config"
)

func TestNewer(t *testing.T) {
	bundle := func(v string) string {
		return "metadata: {annotations: {gateway.networking.k8s.io/bundle-version: " + v + "}}"
	}
	const beta, stable = "spec: {versions: [{name: v1beta1}]}", "spec: {versions: [{name: v1}, {name: v1beta1}]}"
	for _, test := range []struct {
		there, ours string
		want        bool
	}{{bundle("v1.10.0"), bundle("v1.6.3"), true}, {bundle("v1.6.3"), bundle("v1.6.3"), false}, {stable, beta, true}, {beta, stable, false}, {beta, beta, false}} {
		both, err := parse([]byte(test.there + "\n---\n" + test.ours))
		if err != nil || newer(both[0], both[1]) != test.want {
			t.Errorf("%s is newer than %s: want %v, %v", test.there, test.ours, test.want, err)
		}
	}
}

// TestNamesakes: a Gateway of the Gateway API does not take the place of Istio's of the same name.
func TestNamesakes(t *testing.T) {
	const rest = "/v1\nkind: Gateway\nmetadata: {name: web, namespace: shop}\n"
	both, err := parse([]byte("apiVersion: networking.istio.io" + rest + "---\napiVersion: gateway.networking.k8s.io" + rest))
	if err != nil {
		t.Fatal(err)
	}
	if a, b := compiled(&config.Compiler{}, both[0]), compiled(&config.Compiler{}, both[1]); a.Name.Kind != config.KindGateway || a.Name == b.Name {
		t.Errorf("they are called %s and %s", a.Name, b.Name)
	}
}
