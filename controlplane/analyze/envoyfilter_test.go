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

func TestEnvoyFilterReportsOnlyThePortsThatItCloses(t *testing.T) {
	guard := func(port string) string {
		filter := object("EnvoyFilter", "shop", "f", "{workloadSelector: {labels: {app: web}}, configPatches: [{applyTo: HTTP_FILTER, "+
			"match: {context: SIDECAR_INBOUND, listener: {portNumber: "+port+"}}, patch: {operation: INSERT_FIRST, value: {name: opa, "+
			"typed_config: {'@type': type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz, "+
			"grpc_service: {google_grpc: {target_uri: '127.0.0.1:9191', stat_prefix: opa}}}}}}]}")
		return service("shop", "web", "app: web", "{name: http, port: 80, targetPort: 8080}, {name: other, port: 70, targetPort: 7000}") +
			strings.Replace(filter, "/v1\n", "/v1alpha3\n", 1)
	}
	closes := []string{"info ISM0226 f"}
	inFiles(t, []check{
		{"every port", guard("0"), closes, "70 of shop/web"},
		{"the Service's port", guard("70"), closes, "70 of shop/web"},
		{"the application's port", guard("7000"), closes, "70 of shop/web"},
		{"another port", guard("8080"), nil, ""},
	})
}
