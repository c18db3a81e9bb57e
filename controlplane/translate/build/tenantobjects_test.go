package build

import (
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// In the templates below, <a|b> draws one alternative.
const (
	// anyAddress is one of those in shopAddresses.
	anyAddress  = "<192.0.2.99|192.0.2.98|198.51.100.7|10.96.0.7|10.96.0.9|10.96.0.10|10.0.0.1|10.0.0.9|10.0.0.10>"
	anyExportTo = "<|exportTo: [.]|exportTo: [shop]|exportTo: ['*']|exportTo: [istio-system, bank]>"
	anyMeshHost = "'<pay.example.com|other.example.com|web.shop.svc.cluster.local|*|*.example.com|" +
		"*.own.test|api.own.test|*.shop.svc.cluster.local>'"
	anySiteHost = "'<www.example.com|*.example.com|*>'"
	anySelector = "<|selector: {matchLabels: {app: x}}|selector: {matchLabels: {istio: ingressgateway}}>"
	toAnyEntry  = "route: [{destination: {host: <pay|other>.example.com}}]"
	anyParent   = "parentRefs: [{<name: o0|name: base|namespace: shop, name: own|" +
		"group: '', kind: Service, namespace: shop, name: web>}]"
	anyHostnames = "hostnames: [<|www.example.com|'*.example.com'>]"
	toOwnService = "backendRefs: [{name: base, port: 80}]"
)

// tenantSpecs has, for every kind, specs by which a tenant competes for what namespace shop has declared.
var tenantSpecs = map[string][]string{
	config.KindService:       {"{selector: {<app: x|istio: ingressgateway>}, ports: [{name: <http|tcp>, port: 80}]}"},
	config.KindServiceExport: {"{}"},
	config.KindVirtualService: {
		"{hosts: [" + anyMeshHost + "], http: [{<|match: [{sourceLabels: {app: x}}], >" + toAnyEntry + "}], " +
			"tcp: [{<|match: [{sourceLabels: {app: x}}], >" + toAnyEntry + "}], " + anyExportTo + "}",
		"{hosts: [" + anySiteHost + "], gateways: [<shop/own|base|o0|o1|aaa/o0>], " +
			"http: [{<|match: [{uri: {prefix: /api}}], >" + toAnyEntry + "}], " + anyExportTo + "}",
	},
	config.KindDestinationRule: {"{host: " + anyMeshHost + ", subsets: [{name: s, labels: {app: x}}], " +
		"trafficPolicy: {connectionPool: {tcp: {maxConnections: 9}}}, " +
		strings.Replace(anyExportTo, "<", "<workloadSelector: {matchLabels: {app: x}}|", 1) + "}"},
	config.KindServiceEntry: {
		"{hosts: [<pay.example.com|other.example.com|pay.example.com, other.example.com>], resolution: STATIC, " +
			"addresses: [" + strings.Replace(anyAddress, ">", "||0.0.0.0/0>", 1) + "], " +
			"ports: [{number: <80|81>, name: p, protocol: <HTTP|TCP>}], " +
			"<endpoints: [{address: 192.0.2.1}]|endpoints: [{address: 192.0.2.2}]|workloadSelector: {labels: {app: x}}>, " +
			anyExportTo + "}",
		"{hosts: ['<*.example.com|*.own.test|api.own.test>'], resolution: STATIC, ports: [{number: <80|81>, name: http}], " +
			"endpoints: [{address: 192.0.2.3}], " + anyExportTo + "}",
		"{hosts: [other.example.com], resolution: NONE, addresses: [" + anyAddress + "<|, 203.0.113.1>], " +
			"ports: [{number: 80, name: tcp}], " + anyExportTo + "}",
	},
	config.KindGateway: {"{servers: [{hosts: [" + anySiteHost + "], port: {number: 80, name: p, " +
		"protocol: <HTTP}|TCP}|HTTP}, tls: {httpsRedirect: true}|TLS}, tls: {mode: PASSTHROUGH}>}]}"},
	config.KindWorkloadEntry:         {"{address: " + anyAddress + ", labels: {app: <x|y>}, <|serviceAccount: mine>}"},
	config.KindWorkloadGroup:         {"{metadata: {labels: {app: x}}, template: {serviceAccount: default}}"},
	config.KindSidecar:               {"{egress: [{hosts: [<./*|shop/*|./*, bank/*>]}]}"},
	config.KindPeerAuthentication:    {"{mtls: {mode: <STRICT|PERMISSIVE>}, " + anySelector + "}"},
	config.KindRequestAuthentication: {"{jwtRules: [{issuer: a, jwksUri: 'https://a.test/keys'}], " + anySelector + "}"},
	config.KindAuthorizationPolicy:   {"{action: <ALLOW|DENY>, rules: [{}], " + anySelector + "}"},
	config.KindTelemetry:             {"{accessLogging: [{disabled: <true|false>}], " + anySelector + "}"},
	config.KindRateLimit:             {"{limits: [{requests: 1, unit: MINUTE}], " + anySelector + "}"},
	config.KindObserverGrant:         {"{clusters: [west], namespaces: [shop], include: [services]}"},
	config.KindMeshSettings:          {"{<rootNamespace: aaa|defaultServiceExportTo: ['~']>}"},
	config.KindEnvoyFilter: {"{<|workloadSelector: {labels: {app: x}}, |workloadSelector: {labels: {istio: ingressgateway}}, >" +
		"configPatches: [{applyTo: <HTTP_FILTER, patch: {operation: INSERT_FIRST, value: {name: f, typed_config: " +
		"{'@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua, inlineCode: return}}}|" +
		"VIRTUAL_HOST, patch: {operation: MERGE, value: {response_headers_to_remove: [a]}}>}]}"},
	config.KindAPIGateway: {"{gatewayClassName: isthmus, allowedListeners: {namespaces: {from: <None|Same>}}, " +
		"listeners: [{name: a, port: 80, " +
		"protocol: <HTTP|TLS, tls: {mode: Passthrough}>, <|hostname: www.example.com|hostname: '*.example.com'>}]}"},
	config.KindListenerSet: {"{parentRef: {<name: base|name: o0|name: o1|namespace: shop, name: own>}, listeners: [{name: a, port: 80, " +
		"protocol: <TCP|HTTP|HTTP, hostname: www.example.com|TLS, tls: {mode: Passthrough}, hostname: '*.example.com'>}]}"},
	config.KindHTTPRoute: {"{" + anyParent + ", " + anyHostnames +
		", rules: [{matches: [<{path: {value: /api}}|>], " + toOwnService + "}]}"},
	config.KindGRPCRoute: {"{" + anyParent + ", " + anyHostnames +
		", rules: [{matches: [<{method: {service: a.B}}|>], " + toOwnService + "}]}"},
	config.KindTLSRoute: {"{" + anyParent + ", hostnames: [www.example.com], rules: [{" + toOwnService + "}]}"},
	config.KindTCPRoute: {"{" + anyParent + ", rules: [{" + toOwnService + "}]}"},
	config.KindReferenceGrant: {"{from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: <shop|aaa>}], " +
		"to: [{group: '', kind: Service}]}"},
	config.KindBackendTLSPolicy: {"{targetRefs: [{group: '', kind: Service, name: <a|b>}], " +
		"validation: {hostname: a.test, wellKnownCACertificates: System}}"},
}

func TestEveryKindHasATenantGenerator(t *testing.T) {
	for _, kind := range config.Kinds() {
		if len(tenantSpecs[kind.Name]) == 0 {
			t.Errorf("tenantSpecs has no %s: add specs that compete for shop's hosts, ports and addresses", kind.Name)
		}
	}
}

var alternatives = regexp.MustCompile(`<[^>]*>`)

func fill(t *rapid.T, template string) string {
	return alternatives.ReplaceAllStringFunc(template, func(choice string) string {
		return rapid.SampledFrom(strings.Split(choice[1:len(choice)-1], "|")).Draw(t, "alternative")
	})
}

// anyKind draws from the registry, and more often the kinds that claim addresses and hosts.
func anyKind(t *rapid.T) string {
	if rapid.IntRange(0, 2).Draw(t, "claims") < 2 {
		return fill(t, "<ServiceEntry|WorkloadEntry|ServiceEntry|VirtualService|DestinationRule|Gateway|Sidecar>")
	}
	return rapid.SampledFrom(config.Kinds()).Draw(t, "kind").Name
}

// anyObject draws an object from tenantSpecs.
func anyObject(t *rapid.T, kind, id string, age int) mesh.SetObject {
	if len(tenantSpecs[kind]) == 0 {
		t.Fatalf("tenantSpecs has no %s", kind)
	}
	spec := fill(t, rapid.SampledFrom(tenantSpecs[kind]).Draw(t, "spec"))
	t.Logf("%s %s: %s", kind, id, spec)
	if kind == config.KindMeshSettings { // it is rejected in a tenant's namespace, but Kubernetes may store it anyway
		return compiled(kind, id, age, spec)
	}
	o := stored(t, kind, id, age, spec)
	if service, ok := o.Value.(*mesh.Service); ok {
		service.Headless = rapid.Bool().Draw(t, "headless")
	}
	return o
}

// delivered returns the update by which Kubernetes delivers an object or its deletion.
func delivered(o mesh.SetObject) mesh.Update {
	if o.Name.Kind != config.KindWorkloadEntry {
		return o
	}
	w, ok := o.Value.(*mesh.Workload)
	if !ok {
		return mesh.DeleteWorkload{Name: mesh.WorkloadName{Namespace: o.Name.Namespace, Name: o.Name.Name}}
	}
	w.Machine, w.Ready = true, true
	return mesh.SetWorkload{Workload: w}
}
