package kube

import "testing"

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
