package istio

import (
	"slices"
	"strings"
)

// each repeats a row for the space-separated names, below the row's Path.
func each(r MeshConfigField, names string) (out []MeshConfigField) {
	prefix := r.Path
	for name := range strings.FieldsSeq(names) {
		r.Path = prefix + name
		out = append(out, r)
	}
	return out
}

func skipped(prefix, names, note string) []MeshConfigField {
	return each(MeshConfigField{Path: prefix, Verdict: NoMeaning, Note: note}, names)
}

func unsupported(prefix, names, note string, except ...string) []MeshConfigField {
	return each(MeshConfigField{Path: prefix, Verdict: Unsupported, Note: note, Except: except}, names)
}

const (
	ofProxy     = "defaultConfig."
	connections = ofProxy + "connectionSettings."
	headers     = ofProxy + "proxyHeaders."
	tracing     = ofProxy + "tracing."
	provider    = "extensionProviders."

	collector = "proxies send spans and OpenTelemetry logs to the control plane, which forwards them by OTLP; " +
		"add --otlp-endpoint with your collector to the Helm value controlPlane.args"
	ownAgent   = "it configures Istio's agent or its Envoy bootstrap"
	fixedTags  = "spans have a fixed set of attributes, in addition to literal and environment tags"
	useHeaders = "set or remove the header with headers in a VirtualService"
	useLogs    = "use a provider of type envoyFileAccessLog or envoyOtelAls"
)

var rows = slices.Concat(
	each(MeshConfigField{Protects: true}, `rootNamespace trustDomain trustDomainAliases outboundTrafficPolicy pathNormalization
		defaultServiceExportTo serviceSettings defaultConfig.gatewayTopology.numTrustedProxies
		defaultConfig.gatewayTopology.proxyProtocol`),
	each(MeshConfigField{Path: connections, Protects: true},
		"httpMergeSlashes httpPathWithEscapedSlashesAction httpHeadersWithUnderscoresAction"),
	each(MeshConfigField{}, `defaultVirtualServiceExportTo defaultDestinationRuleExportTo localityLbSetting protocolDetectionTimeout
		tcpKeepalive enableTracing accessLogFile accessLogFormat accessLogEncoding defaultProviders`),
	each(MeshConfigField{Path: provider},
		"name envoyExtAuthzHttp envoyExtAuthzGrpc envoyFileAccessLog envoyOtelAls opentelemetry zipkin prometheus"),
	each(MeshConfigField{Path: ofProxy}, `connectionSettings gatewayTopology.forwardClientCertDetails proxyHeaders.preserveHttp1HeaderCase
		tracing.sampling tracing.customTags tracing.zipkin`),

	[]MeshConfigField{
		{Path: "meshMTLS.minProtocolVersion", Verdict: AlreadySo, Note: "Isthmus's sidecars use only TLS 1.3 with each other"},
		{Path: "verifyCertificateAtClient", Verdict: NoMeaning, Note: "Istio no longer reads it either"},
		{Path: ofProxy + "holdApplicationUntilProxyStarts", Verdict: AlreadySo, Note: "applications always start after their sidecar is ready"},
		{Path: ofProxy + "controlPlaneAuthPolicy", Verdict: AlreadySo, Note: "proxies always use TLS with the control plane"},
		{Path: "enableAutoMtls", Verdict: NoMeaning, Except: []string{"true"},
			Note: "sidecars use mTLS with each other unless a PeerAuthentication or DestinationRule turns it off"},
		{Path: "enablePrometheusMerge", Verdict: NoMeaning, Except: []string{"true"},
			Note: "the injector merges metrics unless the Helm value proxy.mergeMetrics is false"},
	},

	skipped("", "configSources certificates ca", "it configures istiod"),
	skipped("", "proxyListenPort proxyInboundListenPort", "the sidecar's ports are fixed"),
	skipped("", "hboneIdleTimeout serviceScopeConfigs", "it configures ambient mode"),
	skipped("", "inboundClusterStatName outboundClusterStatName", "the names of Envoy's statistics are fixed"),
	skipped("", "disableEnvoyListenerLog", "it configures the access log of Istio's listeners"),
	skipped("", "ingressClass ingressService ingressSelector ingressControllerMode",
		"Isthmus serves no Kubernetes Ingress; replace each with a Gateway and routes"),
	skipped("meshMTLS.", "cipherSuites", "TLS 1.3 has a fixed set of cipher suites"),
	skipped(ofProxy, `configPath binaryPath serviceCluster discoveryAddress discoveryRefreshDelay proxyAdminPort statusPort availabilityZone
		statNameLength sds meshId image readinessProbe drainDuration statsCompression fileFlushInterval fileFlushMinSizeKb`, ownAgent),
	skipped(ofProxy, "proxyMetadata", "it sets the environment of Istio's agent; Isthmus's sidecars always answer DNS queries for mesh hosts"),
	skipped(ofProxy, "concurrency", "set the Helm value proxy.concurrency"),
	skipped(ofProxy, "terminationDrainDuration", "set the Helm value injection.terminationDrainDuration"),
	skipped(ofProxy, "extraStatTags proxyStatsMatcher", "all proxies report the same metrics and labels"),
	skipped(ofProxy, "tracingServiceName", fixedTags),
	skipped(ofProxy, "zipkinAddress", collector),
	skipped(headers, "metadataExchangeHeaders", "proxies exchange no metadata headers"),
	skipped(tracing, "zipkin.address lightstep datadog stackdriver openCensusAgent tlsSettings", collector),
	skipped(tracing, "maxPathTagLength enableIstioTags", fixedTags),
	skipped(provider+"zipkin.", "service port path timeout headers", collector),
	skipped(provider+"zipkin.", "maxTagLength", fixedTags),
	skipped(provider+"zipkin.", "enable64bitTraceId traceContextOption",
		"proxies use both B3 and traceparent, and new trace IDs have 128 bits"),
	skipped(provider, "lightstep datadog stackdriver opencensus skywalking envoyOtelAls.service envoyOtelAls.port", collector),
	skipped(provider+"opentelemetry.", "service port http grpc", collector),
	skipped(provider+"opentelemetry.", "maxTagLength resourceDetectors serviceAttributeEnrichment", fixedTags),

	[]MeshConfigField{{Path: "serviceEntryVisibility", Verdict: Unsupported, Protects: true,
		Note: "set defaultServiceExportTo and hostOwners"}},
	unsupported("", "connectTimeout defaultTrafficPolicy", "set trafficPolicy in a DestinationRule"),
	unsupported("", "h2UpgradePolicy", "set h2UpgradePolicy in a DestinationRule", "DO_NOT_UPGRADE"),
	unsupported("", "defaultHttpRetryPolicy", "set retries in a VirtualService"),
	unsupported("", "defaultInboundHttpRetryPolicy", "remove it; the retries of a server's sidecar are not configurable"),
	unsupported("", "zoneAwareLbSetting", "set localityLbSetting"),
	unsupported("", "dnsRefreshRate", "remove it; the interval of DNS queries is not configurable"),
	unsupported("", "proxyHttpPort", "let applications connect to services directly", "0"),
	unsupported("", "inboundTrafficPolicy.mode", "set ingress.defaultEndpoint in a Sidecar", "PASSTHROUGH"),
	unsupported("", "outboundTrafficPolicy.tls", "originate TLS with a ServiceEntry and a DestinationRule"),
	unsupported("", "discoverySelectors", "Isthmus reads all namespaces; delete the objects that must not apply, or limit them with exportTo"),
	unsupported("", "caCertificates defaultConfig.caCertificatesPem", "set trustIstio, or create a trust-domain link"),
	unsupported("", "tlsDefaults", "set the TLS versions and cipher suites in each Gateway"),
	unsupported("", "meshMTLS.ecdhCurves", "remove it; the curves are not configurable"),
	unsupported("", "enableEnvoyAccessLogService", useLogs, "false"),
	unsupported("", "defaultConfig.envoyAccessLogService extensionProviders.envoyHttpAls extensionProviders.envoyTcpAls", useLogs),
	unsupported(provider, "sds", "store the certificates in Secrets"),
	unsupported(provider, "opentelemetry.dynatraceSampler", "set defaultConfig.tracing.sampling"),
	unsupported(tracing, "customTags.header", "add the header to the access log, which includes the trace ID"),
	unsupported(ofProxy, "statsdUdpAddress envoyMetricsService envoyMetricsServiceAddress", "scrape the proxies with Prometheus"),
	unsupported(ofProxy, "customConfigFile proxyBootstrapTemplatePath runtimeValues privateKeyProvider",
		"remove it; Envoy's bootstrap is not configurable"),
	unsupported(ofProxy, "interceptionMode", "to keep clients' addresses, annotate the pod with isthmus.dev/preserve-source", "REDIRECT"),
	unsupported(headers, "server requestId attemptCount envoyDebugHeaders xForwardedHost xForwardedPort", useHeaders),
	unsupported(headers, "forwardedClientCert setCurrentClientCertDetails",
		"remove it; x-forwarded-client-cert carries only the identity that the sidecar verified"),
	unsupported(connections, "clusterPerConnectionBufferLimitBytes listenerConnectionLimit globalDownstreamConnectionLimit",
		"remove it; proxies set these limits themselves"),
)
