package analyze_test

import (
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
)

func TestCanaryThatMissesTheShortNameIsReported(t *testing.T) {
	const set = "ratings.shop.svc.clusterset.local"
	canary := func(name, host, first, second string) string {
		subsets := "{host: HOST, subsets: [{name: a, labels: {" + first + "}}, {name: b, labels: {" + second + "}}]}"
		const routes = "{hosts: [HOST], http: [{route: [{destination: {host: HOST, subset: a}, weight: 100}, " +
			"{destination: {host: HOST, subset: b}, weight: 0}]}]}"
		both := object("DestinationRule", "shop", name, subsets) + object("VirtualService", "shop", name, routes)
		return strings.ReplaceAll(both, "HOST", host)
	}
	attached := func(parent string) string {
		return "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {name: a, namespace: shop}\n" +
			"spec: {parentRefs: [" + parent + "], rules: [{backendRefs: [{name: ratings, port: 8080}, {name: reviews, port: 8080}]}]}\n"
	}
	const v1, v2, east, west = "version: v1", "version: v2", "topology.istio.io/cluster: east", "topology.istio.io/cluster: west"
	const global = "---\napiVersion: v1\nkind: Namespace\nmetadata: {name: shop, annotations: {isthmus.dev/global: 'true'}}\n"
	for _, c := range []struct {
		reason, yaml string
		want         bool
	}{
		{"versions for the clusterset name", canary("a", set, v1, v2), true},
		{"the short name has a route without versions", canary("a", set, v1, v2) +
			object("VirtualService", "shop", "b", "{hosts: [ratings], http: [{route: [{destination: {host: ratings}}]}]}"), true},
		{"Services behind a ServiceImport", attached("{group: multicluster.x-k8s.io, kind: ServiceImport, name: ratings}"), true},
		{"Services behind a Service", attached("{group: '', kind: Service, name: ratings}"), false},
		{"versions for the short name", canary("a", "ratings", v1, v2), false},
		{"versions for each name", canary("a", set, v1, v2) + canary("b", "ratings", v1, v2), false},
		{"a global name", canary("a", set, v1, v2) + global, false},
		{"clusters", canary("a", set, east, west), false},
		{"clusters, with the Service's selector", canary("a", set, east+", app: ratings", west+", app: ratings"), false},
		{"no Service in this cluster", canary("a", "remote.shop.svc.clusterset.local", v1, v2), false},
	} {
		findings := analyze.All(cluster(t, c.yaml).Snapshot())
		if got := slices.ContainsFunc(findings, func(f mesh.Finding) bool { return f.Code == "ISM0358" }); got != c.want {
			t.Errorf("%s: want ISM0358: %v; findings: %+v", c.reason, c.want, findings)
		}
	}
}
