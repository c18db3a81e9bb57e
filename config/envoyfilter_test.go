package config

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
)

const envoyTypes = "type.googleapis.com/envoy.extensions."

func decodeEnvoyFilter(spec string) ([]Object, []mesh.Finding) {
	text := "{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: f}, spec: {" + spec + "}}"
	return Decode([]File{{Name: "f.yaml", Data: []byte(text)}}, "shop")
}

func onePatch(applyTo, operation, match, value string) string {
	return "configPatches: [{applyTo: " + applyTo + ", match: {" + match + "}, patch: {operation: " + operation + ", value: {" + value + "}}}]"
}

func filterOf(typ, fields string) string {
	return "name: f, typed_config: {'@type': " + envoyTypes + "filters.http." + typ + ", " + fields + "}"
}

func managerWith(fields string) string {
	return "typed_config: {'@type': " + envoyTypes + "filters.network.http_connection_manager.v3.HttpConnectionManager, " + fields + "}"
}

func TestEnvoyFilterCompiles(t *testing.T) {
	compile := func(spec string) *rule.Access {
		t.Helper()
		objects, findings := decodeEnvoyFilter(spec)
		if HasError(findings) {
			t.Fatalf("%s: %v", spec, findings)
		}
		return objects[0].Value.(*rule.Object).Access
	}
	type match = envoyfilter.Match
	for written, want := range map[string]match{
		"context: ANY":                     {Gateways: true, Sidecars: true},
		"listener: {name: virtualInbound}": {Sidecars: true},
		"listener: {name: 0.0.0.0_8443}":   {Gateways: true, Port: 8443},

		"context: SIDECAR_INBOUND, listener: {listenerFilter: x, filterChain: {destinationPort: 80}}": {Sidecars: true, Port: 80},

		"routeConfiguration: {name: http.8080}":                        {Gateways: true, Port: 8080},
		"routeConfiguration: {name: https.443.tls.public.shop}":        {Gateways: true, Port: 443, PortName: "tls", Gateway: "shop/public"},
		"routeConfiguration: {vhost: {name: 'inbound|http|9080'}}":     {Sidecars: true, Port: 9080},
		"routeConfiguration: {vhost: {name: 'shop.example:443'}}":      {Gateways: true, Port: 443, Host: "shop.example"},
		"routeConfiguration: {vhost: {domainName: shop.example}}":      {Gateways: true, Sidecars: true, Host: "shop.example", AnyDomain: true},
		"routeConfiguration: {vhost: {route: {action: REDIRECT}}}":     {Gateways: true, Sidecars: true, Action: "REDIRECT"},
		"routeConfiguration: {vhost: {route: {name: r, action: ANY}}}": {Gateways: true, Sidecars: true, Route: "r"},
	} {
		if got := compile(onePatch("HTTP_ROUTE", "MERGE", written, "response_headers_to_remove: [x]")).Extension.Routes[0].Match; got != want {
			t.Errorf("%s: %+v, want %+v", written, got, want)
		}
	}

	a := compile("targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: public, namespace: shop}], " +
		onePatch("HTTP_FILTER", "ADD, filterClass: AUTHN", "context: GATEWAY", "name: f, typed_config: {'@type': "+
			"type.googleapis.com/udpa.type.v1.TypedStruct, type_url: "+envoyTypes+"filters.http.ext_authz.v3.ExtAuthz, "+
			"value: {grpc_service: {envoy_grpc: {cluster_name: 'outbound|9191||opa.shop.svc.cluster.local'}}}}"))
	if f := a.Extension.Filters[0]; len(a.Gateways) != 1 || f.Kind != envoyfilter.Authorization || f.Anchor != envoyfilter.PoliciesName {
		t.Errorf("gateways %v have %+v", a.Gateways, f)
	}
	if got := a.Extension.Servers; len(got) != 1 || got[0].Host != "opa.shop.svc.cluster.local" || got[0].Port != 9191 || !got[0].GRPC {
		t.Errorf("servers: %+v", got)
	}

	a = compile(onePatch("CLUSTER", "MERGE", "cluster: {service: web}", "typed_extension_protocol_options: {o: {'@type': "+
		envoyTypes+"upstreams.http.v3.HttpProtocolOptions, use_downstream_protocol_config: {http_protocol_options: {header_key_format: "+
		"{stateful_formatter: {name: c, typed_config: {'@type': "+envoyTypes+
		"http.header_formatters.preserve_case.v3.PreserveCaseFormatterConfig}}}}}}}"))
	if a.Extension.HeaderCase != "spec.configPatches[0]" {
		t.Errorf("the patch of header case is at %q", a.Extension.HeaderCase)
	}
}

func TestEnvoyFilterRejectsTheRest(t *testing.T) {
	insert := func(value string) string { return onePatch("HTTP_FILTER", "INSERT_FIRST", "context: GATEWAY", value) }
	tune := func(context, fields string) string {
		return onePatch("NETWORK_FILTER", "MERGE", "context: "+context, managerWith(fields))
	}
	for _, c := range []struct{ spec, path, says string }{
		{insert(filterOf("ratelimit.v3.RateLimit", "domain: d")), "value.typed_config", "use a RateLimit"},
		{insert(filterOf("wasm.v3.Wasm", "config: {}")), "value.typed_config", "no WebAssembly"},
		{insert(filterOf("lua.v3.Lua", "default_source_code: {filename: /etc/key}")), "default_source_code", "use inline_string"},
		{insert(filterOf("lua.v3.Lua", "inline_kode: x")), "value.typed_config", "inline_kode"},
		{insert(filterOf("ext_authz.v3.ExtAuthz", "grpc_service: {envoy_grpc: {cluster_name: xds}}")), "cluster_name", "outbound|PORT||HOST"},
		{insert(filterOf("ext_authz.v3.ExtAuthz", "grpc_service: {google_grpc: {target_uri: 'unix:/run/a', stat_prefix: a}}")),
			"target_uri", "HOST:PORT"},
		{insert(filterOf("local_ratelimit.v3.LocalRateLimit", "stat_prefix: ''")), "value.typed_config", "Envoy would reject it"},
		{onePatch("HTTP_FILTER", "MERGE", "context: GATEWAY", filterOf("lua.v3.Lua", "")), "patch.operation", "MERGE of HTTP_FILTER"},
		{onePatch("HTTP_FILTER", "REMOVE", "context: GATEWAY", ""), "patch.operation", "REMOVE"},
		{onePatch("BOOTSTRAP", "MERGE", "context: GATEWAY", "tracing: {}"), "applyTo", "use a Telemetry"},
		{onePatch("CLUSTER", "ADD", "context: GATEWAY", "name: opa"), "patch.operation", "ServiceEntry"},
		{onePatch("HTTP_FILTER", "INSERT_FIRST", "context: SIDECAR_OUTBOUND", filterOf("lua.v3.Lua", "")), "match.context", "SIDECAR_OUTBOUND"},
		{onePatch("HTTP_ROUTE", "MERGE", "context: GATEWAY", "route: {cluster: other}"), "route.cluster", "not in the supported subset"},
		{onePatch("HTTP_ROUTE", "MERGE", "context: GATEWAY", "request_headers_to_add: [{header: {key: x-isthmus-cut, value: x}}]"),
			"header", "reserved"},
		{onePatch("LISTENER_FILTER", "INSERT_FIRST", "context: SIDECAR_INBOUND", "name: proxy_protocol"), "patch.value", "at a sidecar"},
		{tune("GATEWAY", "normalize_path: false"), "normalize_path", "avoid a policy"},
		{tune("GATEWAY", "forward_client_cert_details: ALWAYS_FORWARD_ONLY"), "forward_client_cert_details", "not in the supported subset"},
		{tune("SIDECAR_INBOUND", "xff_num_trusted_hops: 1"), "xff_num_trusted_hops", "at a sidecar"},
	} {
		_, findings := decodeEnvoyFilter(c.spec)
		if !HasError(findings) || !strings.HasSuffix(findings[0].Path, c.path) || !strings.Contains(findings[0].Message+findings[0].Fix, c.says) {
			t.Errorf("%s:\n%+v\nwant an error at %s about %q", c.spec, findings, c.path, c.says)
		}
	}
}

func TestInvalidEnvoyFilterDenies(t *testing.T) {
	const stored = `{"apiVersion": "networking.istio.io/v1alpha3", "kind": "EnvoyFilter", "metadata": {"name": "f", "namespace": "shop"},
		"spec": {"configPatches": [{"applyTo": "HTTP_FILTER", "match": {"context": "GATEWAY"},
		"patch": {"operation": "INSERT_FIRST", "value": {"name": "NAME"}}}]}}`
	for name, denies := range map[string]bool{"envoy.ext_authz": true, "envoy.filters.http.lua": true, "envoy.filters.http.buffer": false} {
		text := strings.Replace(stored, "NAME", name, 1)
		value, findings := Compile(Object{Kind: KindEnvoyFilter, Namespace: "shop", Name: "f", JSON: []byte(text)})
		var g rule.Guard
		if o, ok := value.(*rule.Object); ok && o.Access != nil {
			g.Said = append(g.Said, o.Access)
		}
		refusals := func(gateway, required bool) int {
			return len(g.ForProxy(gateway, &rule.Mesh{RequireGuards: &required}).Of(rule.Refuse))
		}
		if !HasError(findings) || (refusals(true, true) == 1) != denies || refusals(false, true)+refusals(true, false) != 0 {
			t.Errorf("%s: %d refusals at gateways, %d at sidecars and %d without required guards; findings: %v",
				name, refusals(true, true), refusals(false, true), refusals(true, false), findings)
		}
	}
}
