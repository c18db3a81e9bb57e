package settings

import "slices"

// table is complete once the package is initialized, and never changes.
var table []*Setting

func row(s Setting) *Setting {
	table = append(table, &s)
	return &s
}

// All returns the rows of the table.
func All() []*Setting { return slices.Clone(table) }

// Field returns the setting that is a field of MeshSettings, or nil.
func Field(name string) *Setting {
	if i := slices.IndexFunc(table, func(s *Setting) bool { return s.Field == name }); i >= 0 && name != "" {
		return table[i]
	}
	return nil
}

var (
	onExport = []string{"ServiceExport"}
	// A Namespace passes these on to the ServiceExports that [Export] writes.
	onExports = []string{"ServiceExport", "Namespace"}
	onMesh    = []string{"MeshSettings"}
	onPolicy  = []string{"DestinationRule", "MeshSettings"}
	onPod     = []string{"Pod"}
)

// The settings that users write. Where a misspelt key is equally near to two, the earlier one is suggested.
var (
	ExportTo = row(Setting{Key: "isthmus.dev/export-to", On: onExports, Type: List, Restricts: true, Default: "every member",
		Doc: "The clusters that may call the service. On a Namespace, it applies only to the exports that `isthmus.dev/export` writes."})
	RequireSidecar = row(Setting{Key: "isthmus.dev/require-sidecar", On: onExports, Type: Bool, Restricts: true,
		Exact: true, Lenient: true, Fallback: "true", Default: "follows the mTLS mode and `trustEdge`",
		Doc: "`true` denies the edge proxies of all clusters, so clients in other clusters need a sidecar. " +
			"`false` accepts them even under STRICT."})
	Boundary = row(Setting{Key: "isthmus.dev/boundary", Field: "boundary", On: onPolicy, Type: List, Restricts: true, Default: "none",
		Doc: "The only places [that traffic may go to](../tasks/global-traffic.md#keep-traffic-inside-a-boundary), " +
			"as `cluster/NAME` and `region/NAME`."})
	TrustEdge = row(Setting{Key: "isthmus.dev/trust-edge", Field: "trustEdge", On: onMesh, Type: Bool, Restricts: true,
		Default: "false",
		Doc:     "`true` lets edge proxies pass STRICT and match wildcard principals."})
	HostOwners = row(Setting{Field: "hostOwners", Type: ListMap, Restricts: true, Default: "none",
		Doc: "Maps host suffixes to the namespaces that [own them](namespaces.md#host-owners). " +
			"Other namespaces' objects for such a host apply only to their own clients, and not at shared gateways."})
	GatewayNamespaces = row(Setting{Field: "gatewayNamespaces", Type: List, Restricts: true,
		Default: "`istio-system`, `istio-ingress`, `istio-egress`",
		Doc: "The namespaces whose gateways also serve the Gateways of other namespaces, as those in `isthmus-system` always do. " +
			"Any user who can create a pod there can serve those hosts."})
	TrustIstio = row(Setting{Field: "trustIstio", Type: ListMap, Default: "none",
		Doc: "Maps the trust domain of an Istio mesh in this cluster to its root certificates, in PEM. " +
			"The sidecars of both meshes then [use mTLS with each other](../from-istio.md#trust-istio)."})
	IstioGateways = row(Setting{Field: "istioGateways", Type: ListMap, Default: "none",
		Doc: "Maps clusters, including this one, to the `HOST:PORT` addresses of Istio's east-west gateway there. " +
			"With `trustIstio`, clients then [reach exported pods with Istio's sidecar](namespaces.md#istios-pods-in-other-clusters)."})
	MeshClusters = row(Setting{Field: "meshClusters", Type: List, Restricts: true, Default: "none",
		Doc: "The members that [form one mesh](namespaces.md#one-mesh-of-several-clusters) with this cluster. " +
			"Policies treat their workloads as local, and global names reach no other member."})
	RequireGuards = row(Setting{Field: "requireGuards", Type: Bool,
		Default: "true",
		Doc:     "`true` denies the pods that an [unenforced guard](../security.md#unenforced-guards) selects."})
	StrictGuards = row(Setting{Field: "strictGuards", Type: Bool,
		Default: "true",
		Doc:     "`true` closes a path whose TLS setting cannot be met, and [matches guards as Istio does](../security.md#strict-guards)."})
	LuaNamespaces = row(Setting{Field: "luaNamespaces", Type: List, Default: "none",
		Doc: "The namespaces whose [EnvoyFilters](envoyfilter.md#lua) may have Lua, which can read the keys of the proxies that run it."})
	WaiveGuard = row(Setting{Key: "isthmus.dev/waive-guard", Type: Bool, Lenient: true, Default: "false",
		On:  []string{"EnvoyFilter", "WasmPlugin", "TrafficExtension", "AuthorizationPolicy", "RequestAuthentication"},
		Doc: "`true` lets pods run although Isthmus [does not enforce the object](../security.md#unenforced-guards)."})

	// Lenient, because rejecting a stored ServiceExport would withdraw the service from other clusters.
	AcceptRoutes = row(Setting{Key: "isthmus.dev/accept-routes-from", On: onExport, Type: List, Lenient: true, Default: "none",
		Doc: "If one of these clusters owns the service, this cluster follows its " +
			"[exported routes](../tasks/global-traffic.md#split-traffic-for-all-clusters) although it has endpoints of its own."})
	Drain = row(Setting{Key: "isthmus.dev/drain", On: onExport, Type: Bool, Lenient: true, Default: "false",
		Doc: "`true` [moves the service's traffic](../tasks/move-service.md) to its other exporters. `isthmus service drain` sets it."})
	WaivePolicyGap = row(Setting{Key: "isthmus.dev/waive-policy-gap", On: onExport, Type: Bool, Lenient: true, Default: "false",
		Doc: "`true` stops this cluster's warning that [only some exporters restrict the service](findings.md#ism0357)."})
	ExposeHealth = row(Setting{Key: "isthmus.dev/expose-health", On: []string{"Gateway"}, Type: Bool, Lenient: true, Default: "false",
		CopiedTo: []string{"Service", "Pod"}, // by the provisioner
		Doc: "On a Gateway API Gateway, `true` adds port 15021 to its Service, for a " +
			"[global load balancer's probes](../tasks/drain.md#leave-a-global-load-balancer)."})
	Export = row(Setting{Key: "isthmus.dev/export", On: []string{"Namespace", "Service"}, Type: Bool, Lenient: true, Fallback: "false",
		Default: "false",
		Doc:     "On Kubernetes, `true` on a Namespace [exports its Services](namespaces.md#export-a-namespace), except those with `false`."})
	Global = row(Setting{Key: "isthmus.dev/global", Field: "global", On: []string{"Service", "Namespace", "MeshSettings"},
		CopiedTo: []string{"VirtualService", "HTTPRoute"}, // by Flagger
		Type:     Bool, Lenient: true, Default: "false",
		Doc: "`true` makes `cluster.local` names [reach other clusters](namespaces.md#global-names)."})
	Failover = row(Setting{Key: "isthmus.dev/failover", On: []string{"VirtualService"}, Type: Bool, Lenient: true, Default: "true",
		Doc: "`false` pins each share of a [split between clusters](../tasks/global-traffic.md#split-traffic-between-clusters)."})
	FailoverThreshold = row(Setting{Key: "isthmus.dev/failover-threshold", Field: "failoverThreshold", On: onPolicy,
		Type: Int, Max: 100, Lenient: true, Default: "50, within a region and on HTTP and gRPC ports",
		Doc: "The percentage of ready pods below which traffic [spills over](../tasks/global-traffic.md#spill-over-when-pods-fail)."})
	SpillOnLoad = row(Setting{Key: "isthmus.dev/spill-on-load", Field: "spillOnLoad", On: onPolicy,
		Type: Bool, Lenient: true, Default: "false",
		Doc: "`true` [spills requests over](../tasks/global-traffic.md#spill-over-under-load) when the nearest pods do not keep up."})
	FailureDetection = row(Setting{Key: "isthmus.dev/failure-detection", Field: "failureDetection", On: onPolicy,
		Values: []string{"Patient", "Fast"}, Default: "Patient",
		Doc: "The [failure detection profile](timeouts.md#failure-detection-profiles)."})
	WideWindow = row(Setting{Key: "isthmus.dev/wide-window", On: []string{"DestinationRule"}, Type: Bool, Default: "false",
		Doc: "`true` gives a host's clients the [HTTP/2 window for long links](http.md#downloads-on-long-links), whatever their memory limit."})
	UnreachableExporters = row(Setting{Key: "isthmus.dev/unreachable-exporters", Field: "unreachableExporters", On: onMesh,
		Values: []string{"Serve", "Demote", "Withdraw"}, Default: "demoted only if its gateway is down too",
		Doc: "What happens to the endpoints of an [unreachable exporter](../tasks/traffic.md#unreachable-exporters)."})

	LoadHosts = row(Setting{Key: "isthmus.dev/load-hosts", Field: "loadHosts", On: onMesh,
		Values: []string{"OnDemand", "All"}, Default: "OnDemand",
		Doc: "Whether a sidecar [loads a host](../operations/load-on-demand.md) at its first use, or has every host."})
	RouteByHost = row(Setting{Field: "routeByHost", Type: Bool, Default: "false",
		Doc: "`true` makes sidecars [route by `Host` and SNI](protocols.md#routing-by-host-and-sni) " +
			"where the destination address belongs to no service."})
	Lean = row(Setting{Key: "isthmus.dev/lean", Field: "lean", On: onMesh, Type: Bool, Lenient: true, Default: "false",
		Doc: "`true` makes proxies [lean](metrics.md#lean-proxies): `enableTracing` and `envoyCodeStats` then default to `false`."})
	EnvoyCodeStats = row(Setting{Key: "isthmus.dev/envoy-code-stats", Field: "envoyCodeStats", On: onMesh,
		Type: Bool, Lenient: true, Default: "true", Doc: "`false` turns off Envoy's statistics by response code."})
	ProtocolDetection = row(Setting{Key: "isthmus.dev/protocol-detection", Field: "protocolDetection", On: onMesh,
		Values: []string{"enabled", "disabled"}, Default: "enabled",
		Doc: "Switches [protocol detection](protocols.md#protocol-detection) on or off in this cluster."})

	// A gateway must not accept more than the sidecars behind it.
	GatewayMaxHeaders = row(Setting{Key: "isthmus.dev/gateway-max-headers", Field: "gatewayMaxHeaders", On: onMesh,
		Type: Int, Min: 1, Max: 1024, Default: "100",
		Doc: "The number of request headers that an [ingress gateway](http.md#ingress-gateways) accepts."})
	GatewayMaxHeadersKB = row(Setting{Key: "isthmus.dev/gateway-max-headers-kb", Field: "gatewayMaxHeadersKb", On: onMesh,
		Type: Int, Min: 1, Max: 64, Default: "60", Doc: "The total size of the request headers that an ingress gateway accepts, in KiB."})
	GatewayKeepHeaders = row(Setting{Key: "isthmus.dev/gateway-keep-headers", Field: "gatewayKeepHeaders", On: onMesh,
		Type: List, Values: []string{"traceparent", "x-request-id"},
		Default: "`traceparent`, unless the gateway has a tracer and no `numTrustedProxies`",
		Doc:     "The trace headers that an ingress gateway accepts from clients. An empty list keeps none."})

	Inject = row(Setting{Key: "isthmus.dev/inject", LabelOn: []string{"Namespace", "Pod"}, On: onPod, Default: "follows Istio's labels",
		Doc: "The label `enabled` turns sidecar injection on; on a pod, it takes precedence over all other labels. On a namespace, any " +
			"other value turns Istio's labels off. On a pod, `disabled` or `false` turns injection off, as a label or an annotation."})
	PreserveSource = row(Setting{Key: "isthmus.dev/preserve-source", On: onPod, Type: Bool, Default: "false",
		Doc: "`true` shows the application the [addresses of its TCP clients]" +
			"(../operations/troubleshooting.md#servers-see-every-client-as-127006) instead of 127.0.0.6."})
	WorkloadAPI = row(Setting{Key: "isthmus.dev/workload-api", On: onPod, Values: []string{"enabled", "disabled"}, Exact: true,
		Lenient: true, Default: "enabled", Doc: "`disabled` omits the [SPIFFE Workload API](workload-api.md) socket from the pod."})
	Proxy = row(Setting{Key: "isthmus.dev/proxy", On: []string{"WorkloadEntry"},
		Values: []string{"sidecar", "ingress", "gateway", "istio"}, Exact: true, Default: "none",
		Hint: "for a workload without a sidecar, remove the annotation and spec.serviceAccount",
		Doc: "The workload's proxy; `gateway` is east-west. Registration sets it. On Kubernetes, only `sidecar` and `istio` are accepted. " +
			"Set `istio` for a machine that still runs [Istio's sidecar](../from-istio.md#trust-istio)."})
	Addresses = row(Setting{Key: "isthmus.dev/addresses", On: []string{"Service"}, Type: List, Default: "those of the Service",
		Doc: "On `isthmus-gateway` and `isthmus-machines`: the `HOST:PORT` addresses that other clusters or machines connect to. " +
			"The chart sets it from `gateway.addresses` and `machines.address`."})
)

func internal(key, doc string, on ...string) *Setting {
	return row(Setting{Key: key, On: on, Doc: doc, Internal: true})
}

// The labels and annotations that Isthmus writes.
var _ = []*Setting{
	internal("isthmus.dev/state", "Marks the control plane's stored state.", "Secret"),
	internal("isthmus.dev/path", "The name of a state file.", "Secret"),
	internal("isthmus.dev/sha256", "The checksum of a state file.", "Secret"),
	internal("isthmus.dev/parts", "Describes the parts of a large state file.", "Secret"),
	internal("isthmus.dev/machine", "The machine that registered the entry.", "WorkloadEntry"),
	internal("isthmus.dev/enrollment", "The UID of that machine's enrollment.", "WorkloadEntry"),
	internal("isthmus.dev/adopted", "Marks a registered entry that a user wrote.", "WorkloadEntry"),
	internal("isthmus.dev/import", "The imported service that the object was written for.", "ServiceImport", "Service", "EndpointSlice"),
	internal("isthmus.dev/held-since", "When a derived Service lost its import. It keeps the IP for a day.", "Service"),
	internal("isthmus.dev/held-for", "The member to whose share that IP counts.", "Service"),
	internal("isthmus.dev/written", "What `isthmus.dev/export` has set. An export that differs belongs to its user.", "ServiceExport"),
	internal("isthmus.dev/moving-endpoints", "Set briefly while an import's endpoints move between slices.", "EndpointSlice"),
	internal("isthmus.dev/serves-proxies", "Selects the pods of the Services `isthmus-controlplane` and `isthmus-machines`.", "Pod"),
	internal("isthmus.dev/injection-skipped", "Why the webhook added no sidecar to a selected pod.", "Pod"),
	internal("isthmus.dev/injection-warnings", "The injection webhook's warnings.", "Pod"),
	internal("isthmus.dev/gateway-image", "The proxy image of a Gateway API Gateway, so that an upgrade replaces its pods.", "Pod"),
	internal("isthmus.dev/cni-namespace", "Where `isthmus check` finds the CNI plugin's node agents.", "MutatingWebhookConfiguration"),
	internal("isthmus.dev/observed-period", "The period whose clients `isthmus policy suggest` has listed.", "AuthorizationPolicy"),
	internal("isthmus.dev/stored-values", "Marks the values in the ConfigMap `isthmus-values` as current.", "Namespace"),
}
