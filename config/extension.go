package config

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/rule/guard"
)

// alternative is a supported feature that replaces a common use of an extension.
type alternative struct {
	// patch has parts of the names of Envoy filters and fields that indicate the use, as written by [allText].
	patch []string
	// code has words that indicate it in the URL and settings of a WebAssembly module.
	code   []string
	advice string
}

// alternatives are ordered by priority.
var alternatives = []alternative{
	{[]string{"localratelimit", "tokenbucket"}, []string{"ratelimit", "limitador"},
		"for local rate limiting, use a RateLimit (apiVersion: isthmus.dev/v1alpha1) with spec.limits"},
	{[]string{"http.ratelimit", "network.ratelimit", "ratelimits", "ratelimitcluster"}, nil,
		"for global rate limiting, use a RateLimit (apiVersion: isthmus.dev/v1alpha1) with spec.shared"},
	{[]string{"extauthz", "oauth2", "basicauth", "apikeyauth"}, []string{"oidc", "openid", "oauth", "authz", "basicauth", "basic-auth", "coraza", "modsecurity"},
		"for external authorization, use an AuthorizationPolicy with action: CUSTOM and an extension provider in MeshSettings"},
	{[]string{"preservecase", "headerkeyformat", "propercasewords"}, nil,
		"to preserve header case, set defaultConfig.proxyHeaders.preserveHttp1HeaderCase in MeshSettings"},
	{[]string{"jwtauthn"}, []string{"jwt"},
		"to verify JWTs, use a RequestAuthentication; its outputClaimToHeaders copies claims to headers"},
	{[]string{".rbac"}, nil, "to allow or deny requests, use an AuthorizationPolicy"},
	{[]string{".cors"}, []string{"access-control-allow"}, "for CORS, use corsPolicy in a VirtualService"},
	{[]string{"headerstoadd", "headerstoremove", "headermutation"}, nil,
		"to add, set or remove headers, use headers in a VirtualService"},
	{[]string{"directresponse", "localreplyconfig", "customresponse"}, nil,
		"for fixed responses, use directResponse or redirect in a VirtualService"},
	{[]string{"http.fault"}, nil, "for fault injection, use fault in a VirtualService"},
	{[]string{"xffnumtrustedhops", "useremoteaddress", "originalipdetection"}, nil,
		"to get the client's address behind a proxy, set defaultConfig.gatewayTopology.numTrustedProxies in MeshSettings"},
	{[]string{"normalizepath", "mergeslashes", "pathwithescapedslashes"}, nil, "to normalize paths, set pathNormalization in MeshSettings"},
	{[]string{"accesslog"}, nil, "for access logs, use a Telemetry, and accessLogFormat in MeshSettings"},
	{[]string{"tracing", "istio.stats", "stats.pluginconfig"}, []string{"attributegen"}, "for traces and metrics, use a Telemetry"},
	{[]string{"statefulsession", "hashpolicy"}, nil, "for session affinity, use loadBalancer.consistentHash in a DestinationRule"},
	{[]string{"retrypolicy", "maxstreamduration", "requesttimeout", "streamidletimeout"}, nil, "for timeouts and retries, use timeout and retries in a VirtualService"},
	{[]string{"circuitbreakers", "connectionlimit", "idletimeout", "keepalive", "connecttimeout", "maxrequestsperconnection", "maxconcurrentstreams"}, nil,
		"for connection limits, idle timeouts and keepalive, use connectionPool in a DestinationRule"},
	{[]string{"outlierdetection", "healthchecks"}, nil, "to eject failing endpoints, use outlierDetection in a DestinationRule"},
	{[]string{"lbpolicy", "slowstart"}, nil, "for load balancing and slow start, use loadBalancer in a DestinationRule"},
	{[]string{"regexrewrite", "prefixrewrite", "hostrewrite"}, nil, "to rewrite paths and hosts, use rewrite in a VirtualService"},
	{[]string{"requestmirrorpolicies"}, nil, "to mirror requests, use mirror in a VirtualService"},
	{[]string{"tlsparams", "ciphersuites"}, nil, "for TLS versions and cipher suites, use tls in a Gateway"},
	{[]string{"dynamicforwardproxy"}, nil, "for wildcard hosts, use a ServiceEntry with resolution: DYNAMIC_DNS"},
	{[]string{"grpcweb"}, nil, "for gRPC-Web, name the Service port grpc-web"},
	{[]string{"upgradeconfigs"}, nil, "WebSocket upgrades need no configuration"},
}

const (
	// maxAlternatives keeps the advice within the length of a finding.
	maxAlternatives = 3
	customCode      = "Isthmus runs no WebAssembly: change headers and routes with a VirtualService, " +
		"and move other logic to an external authorization server (AuthorizationPolicy with action: CUSTOM)"
)

// alternativeTo returns the fix for an object of an unsupported kind.
func alternativeTo(kind string, root *yaml.Node) string {
	spec := child(root, "spec")
	switch kind {
	case "ProxyConfig":
		return "remove the object; set the sidecar's CPU and memory with the sidecar.istio.io/proxyCPU and proxyMemory annotations"
	case "WasmPlugin", "TrafficExtension":
		return advise(nil, allText(nil, spec), customCode)
	}
	return "remove the object: it would have no effect"
}

// patchAlternative chooses by the value of an EnvoyFilter's patch. Its match usually names only the filter to insert next to, so it
// counts only if the patch removes that filter.
func patchAlternative(p *yaml.Node) string {
	subject := child(child(p, "patch"), "value")
	switch operation := text(child(p, "patch"), "operation"); {
	case operation == "REMOVE":
		subject = child(p, "match")
	case operation == "ADD" && text(p, "applyTo") == "CLUSTER":
		return "define the host with a ServiceEntry, and name its cluster outbound|PORT||HOST"
	}
	words := allText(nil, subject)
	if containsAny(words, ".wasm") {
		return advise(nil, words, customCode)
	}
	return advise(words, nil, "see docs/reference/envoyfilter.md; if the pods can run without the object, annotate it with "+guard.Waiver())
}

// advise lists the alternatives that the words of patches and of custom code indicate, or returns fallback.
func advise(patched, code []string, fallback string) string {
	var advice []string
	for _, a := range alternatives {
		if len(advice) < maxAlternatives && (containsAny(patched, a.patch...) || containsAny(code, a.code...)) {
			advice = append(advice, a.advice)
		}
	}
	switch {
	case len(advice) == 0:
		return fallback
	case len(code) > 0:
		return "Isthmus runs no WebAssembly; " + strings.Join(advice, "; ")
	}
	return strings.Join(advice, "; ")
}

// allText appends the keys and values below n, in lower case and without underscores, so that both spellings of a field match.
func allText(words []string, n *yaml.Node) []string {
	if n == nil {
		return words
	}
	if n.Kind == yaml.ScalarNode {
		return append(words, strings.ReplaceAll(strings.ToLower(n.Value), "_", ""))
	}
	for _, c := range n.Content {
		words = allText(words, c)
	}
	return words
}

func containsAny(words []string, parts ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(word, part) })
	})
}
