package config

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// alternative is a supported feature that replaces a common use of an extension.
type alternative struct {
	// patch has parts of the names of Envoy filters and fields that indicate the use, as written by [allText].
	patch []string
	// code has words that indicate it in Lua code, or in the URL and settings of a WebAssembly module.
	code   []string
	advice string
}

// alternatives are ordered by priority.
var alternatives = []alternative{
	{[]string{"localratelimit", "tokenbucket"}, []string{"ratelimit", "limitador"},
		"for local rate limiting, use a RateLimit (apiVersion: isthmus.dev/v1alpha1) with spec.limits"},
	{[]string{"http.ratelimit", "network.ratelimit", "ratelimits", "ratelimitcluster"}, nil,
		"for global rate limiting, use a RateLimit (apiVersion: isthmus.dev/v1alpha1) with spec.shared"},
	{[]string{"extauthz", "oauth2", "basicauth", "apikeyauth"}, []string{"httpcall(", "oidc", "openid", "oauth", "authz", "basicauth", "basic-auth", "coraza", "modsecurity"},
		"for external authorization, use an AuthorizationPolicy with action: CUSTOM and an extension provider in MeshSettings"},
	{[]string{"preservecase", "headerkeyformat", "propercasewords"}, nil,
		"to preserve header case, set defaultConfig.proxyHeaders.preserveHttp1HeaderCase in MeshSettings"},
	{[]string{"jwtauthn"}, []string{"jwt"},
		"to verify JWTs, use a RequestAuthentication; its outputClaimToHeaders copies claims to headers"},
	{[]string{".rbac"}, nil, "to allow or deny requests, use an AuthorizationPolicy"},
	{[]string{".cors"}, []string{"access-control-allow"}, "for CORS, use corsPolicy in a VirtualService"},
	{[]string{"headerstoadd", "headerstoremove", "headermutation"}, []string{"):add(", "):replace(", "):remove("},
		"to add, set or remove headers, use headers in a VirtualService"},
	{[]string{"directresponse", "localreplyconfig", "customresponse"}, []string{":respond("},
		"for fixed responses, use directResponse or redirect in a VirtualService"},
	{[]string{"http.fault"}, nil, "for fault injection, use fault in a VirtualService"},
	{[]string{"xffnumtrustedhops", "useremoteaddress", "originalipdetection"}, nil,
		"to get the client's address behind a proxy, set defaultConfig.gatewayTopology.numTrustedProxies in MeshSettings"},
	{[]string{"normalizepath", "mergeslashes", "pathwithescapedslashes"}, nil, "to normalize paths, set pathNormalization in MeshSettings"},
	{[]string{"accesslog"}, []string{":loginfo(", ":logwarn("}, "for access logs, use a Telemetry, and accessLogFormat in MeshSettings"},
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
	customCode      = "Isthmus runs no Lua or WebAssembly: change headers and routes with a VirtualService, " +
		"and move other logic to an external authorization server (AuthorizationPolicy with action: CUSTOM)"
)

// alternativeTo returns the fix for an object of an unsupported kind.
func alternativeTo(kind string, root *yaml.Node) string {
	spec := child(root, "spec")
	switch kind {
	case "ProxyConfig":
		return "remove the object; set the sidecar's CPU and memory with the sidecar.istio.io/proxyCPU and proxyMemory annotations"
	case "EnvoyFilter":
		return envoyFilterAlternative(spec)
	case "WasmPlugin", "TrafficExtension":
		return advise(nil, allText(nil, spec), customCode)
	}
	return "remove the object: it would have no effect"
}

// envoyFilterAlternative chooses by the patches' values. A patch's match usually names only the filter to insert next to, so it
// counts only if the patch removes that filter.
func envoyFilterAlternative(spec *yaml.Node) string {
	var patched, code []string
	if patches := childOf(spec, "configPatches"); patches != nil {
		for _, p := range patches.Content {
			subject := child(child(p, "patch"), "value")
			if text(child(p, "patch"), "operation") == "REMOVE" {
				subject = child(p, "match")
			}
			words := allText(nil, subject)
			switch {
			case containsAny(words, ".lua", ".wasm"):
				code = append(code, words...)
			case text(p, "applyTo") == "CLUSTER" && text(child(p, "patch"), "operation") == "ADD" && len(patches.Content) > 1:
				// The cluster serves another patch, and its own settings say nothing about the purpose.
			default:
				patched = append(patched, words...)
			}
		}
	}
	if len(code) > 0 {
		return advise(patched, code, customCode)
	}
	return advise(patched, nil, "no supported feature matches these patches; the nearest are the settings of VirtualService, DestinationRule and MeshSettings")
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
		return "Isthmus runs no Lua or WebAssembly; " + strings.Join(advice, "; ")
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
