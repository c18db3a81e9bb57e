package analyze_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
)

func TestEnvoyFilterFindings(t *testing.T) {
	const (
		types    = "'@type': type.googleapis.com/envoy.extensions.filters.http."
		script   = types + "lua.v3.Lua, inlineCode: return"
		allowLua = "---\n{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, " +
			"spec: {luaNamespaces: [isthmus-system]}}\n"
	)
	check := func(cluster string) string {
		return types + "ext_authz.v3.ExtAuthz, grpc_service: {envoy_grpc: {cluster_name: '" + cluster + "'}}"
	}
	for _, c := range []struct{ others, listener, config, want string }{
		{"", "", script, "error ISM0160: Lua is not enabled for namespace isthmus-system, so every request"},
		{allowLua, "", script, ""},
		{allowLua, "filterChain: {filter: {subFilter: {name: typo}}}", script, `warning ISM0162: no proxy has the filter "typo"`},
		{allowLua, "portNumber: 81", script, "warning ISM0163: no selected gateway has the port 81"},
		{"", "", check("outbound|1||reviews.shop.svc.cluster.local"), "warning ISM0162: reviews.shop.svc.cluster.local has no port 1"},
		{"", "", check("outbound|1||absent.shop.svc.cluster.local"), "warning ISM0162: absent.shop.svc.cluster.local is no host"},
	} {
		filter := strings.Replace(object("EnvoyFilter", mesh.SystemNamespace, "f", "{workloadSelector: {labels: {istio: ingressgateway}}, "+
			"configPatches: [{applyTo: HTTP_FILTER, match: {context: GATEWAY, listener: {"+c.listener+"}}, "+
			"patch: {operation: INSERT_BEFORE, value: {name: f, typed_config: {"+c.config+"}}}}]}"), "/v1\n", "/v1alpha3\n", 1)
		got := ""
		name := mesh.ObjectName{Kind: "EnvoyFilter", Namespace: mesh.SystemNamespace, Name: "f"}
		for _, f := range analyze.Object(cluster(t, filter+c.others).Snapshot(), name) {
			got += string(f.Level) + " " + f.Code + ": " + f.Message
		}
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s %s: got %q, want %q", c.listener, c.config, got, c.want)
		}
	}
}
