package config

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/rule"
)

func TestHarmlessFieldsAreAccepted(t *testing.T) {
	const istio, types = "networking.istio.io/v1alpha3", "type.googleapis.com/envoy.extensions."
	patch := func(context, filter, message, fields string) string {
		return fmt.Sprintf("configPatches: [{applyTo: NETWORK_FILTER, match: {context: %s, listener: {filterChain: {filter: "+
			"{name: envoy.filters.network.%s}}}}, patch: {operation: MERGE, value: {typed_config: {'@type': "+
			types+"filters.network.%[2]s.v3.%s, %s}}}}]", context, filter, message, fields)
	}
	tcp := func(context, fields string) string { return patch(context, "tcp_proxy", "TcpProxy", fields) }
	headerCase := func(more string) string {
		return patch("SIDECAR_OUTBOUND", "http_connection_manager", "HttpConnectionManager", more+
			"http_protocol_options: {header_key_format: {stateful_formatter: {name: a, typed_config: {'@type': "+
			types+"http.header_formatters.preserve_case.v3.PreserveCaseFormatterConfig}}}}")
	}
	entry := func(endpoint string) string {
		return "hosts: [authz.local], resolution: STATIC, ports: [{name: grpc, number: 9191}], endpoints: [{" + endpoint + "}]"
	}
	for _, c := range []struct {
		api, kind, spec string
		accepted        bool
	}{
		{istio, "EnvoyFilter", tcp("SIDECAR_INBOUND", "idle_timeout: 0s"), true},
		{istio, "EnvoyFilter", tcp("SIDECAR_OUTBOUND", "idle_timeout: 0s"), true},
		{istio, "EnvoyFilter", tcp("GATEWAY", "idle_timeout: 0s"), false},
		{istio, "EnvoyFilter", tcp("SIDECAR_INBOUND", "idle_timeout: 5s"), false},
		{istio, "EnvoyFilter", tcp("SIDECAR_INBOUND", "idle_timeout: 0s, cluster: other"), false},
		{istio, "EnvoyFilter", headerCase(""), true},
		{istio, "EnvoyFilter", headerCase("merge_slashes: true, "), false},
		{istio, "Gateway", "servers: [{hosts: [a.test], port: {number: 443, name: a, protocol: HTTPS}, " +
			"tls: {mode: SIMPLE, credentialName: a, httpsRedirect: true}}]", true},
		{istio, "ServiceEntry", entry("address: 127.0.0.1"), true},
		{istio, "ServiceEntry", entry("address: 127.0.0.6"), false},
		{istio, "ServiceEntry", entry("address: 127.0.0.1, ports: {grpc: 15020}"), false},
		{istio, "ServiceEntry", entry("address: 127.0.0.1, ports: {grpc: 16301}"), false},
		{"gateway.networking.k8s.io/v1", "HTTPRoute", "rules: [{sessionPersistence: {sessionName: a}}]", true},
		{"gateway.networking.k8s.io/v1", "GRPCRoute", "rules: [{sessionPersistence: {sessionName: a}}]", true},
		{"telemetry.istio.io/v1", "Telemetry", "metrics: [{overrides: [{tagOverrides: {host: {value: request.host}}}]}]", true},
	} {
		text := fmt.Appendf(nil, "apiVersion: %s\nkind: %s\nmetadata: {name: a}\nspec: {%s}", c.api, c.kind, c.spec)
		if _, findings := Decode([]File{{Data: text}}, "shop"); HasError(findings) == c.accepted {
			t.Errorf("%s\ngot %v, want accepted = %t", text, findings, c.accepted)
		}
	}
}

func TestZipkinEnablesB3(t *testing.T) {
	for spec, want := range map[string]bool{
		"defaultConfig: {tracing: {zipkin: {address: 'zipkin:9411'}}}":              true,
		"extensionProviders: [{name: a, zipkin: {service: a.example, port: 9411}}]": true,
		"extensionProviders: [{name: a, zipkin: {}}], enableTracing: false":         false,
		"extensionProviders: [{name: a, opentelemetry: {}}]":                        false,
	} {
		text := "apiVersion: isthmus.dev/v1alpha1\nkind: MeshSettings\nmetadata: {name: default}\nspec: {" + spec + "}"
		objects, findings := Decode([]File{{Data: []byte(text)}}, "isthmus-system")
		if HasError(findings) {
			t.Fatal(spec, findings)
		}
		if o, ok := objects[0].Value.(*rule.Object); !ok || o.Mesh.Protocols.B3 != want {
			t.Errorf("%s: B3 is not %t", spec, want)
		}
	}
}
