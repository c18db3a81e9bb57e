package docs

const portsIntro = `<!-- Generated from test/docs/porttables_test.go by "go test ./test/docs -run TestPortsReference -update". Do not edit. -->
# Ports, labels and annotations

Ports are TCP unless noted. Between clusters, only the east-west gateway's port 15443 must be reachable.
`

// portTables are the content of docs/reference/ports.md. The first cell of a row has names, separated by spaces.
var portTables = []struct {
	heading, columns string
	rows             [][3]string
}{
	{"## Control plane ports\n\nThese are the ports on Kubernetes. Elsewhere the control plane listens on Unix sockets by default.", "Port | Clients | Purpose", [][3]string{
		{"15004", "the CLI, through a port-forward", "Admin API. Loopback only."},
		{"15005", "the CLI, through a port-forward", "Prometheus and Jaeger query APIs. Loopback only."},
		{"15012", "sidecars, gateways and edge proxies", "xDS, certificates and telemetry, over TLS. The Service `isthmus-controlplane` routes to the leader."},
		{"15013", "east-west gateways", "Control plane traffic from other clusters."},
		{"15014", "kubelet, Prometheus", "Readiness probe, `/ready`, and the control plane's own metrics, `/metrics`."},
		{"10250", "API server", "Sidecar injection and validation webhooks; `controlPlane.webhook.port` changes it. The Service `isthmus-webhook` exposes it as port 443."},
		{"15017", "API server", "The webhooks of a control plane that runs without `--webhook-listen`, which the chart always sets."},
	}},
	{"## East-west gateway ports", "Port | Clients | Purpose", [][3]string{
		{"15020", "Prometheus", "Metrics, at `/metrics` and `/stats/prometheus`. On Kubernetes; elsewhere only with `--metrics`."},
		{"15021", "kubelet", "Readiness probe, `/healthz/ready`. Only on Kubernetes."},
		{"15443", "other clusters", "All cross-cluster traffic, routed by SNI. The Service `isthmus-gateway` exposes it."},
	}},
	{"## Edge proxy ports\n\nThe edge proxy also listens at one port for each imported TCP port, in the range `edge.ports` (20000-29999 by default). Clients without a sidecar reach those through kube-proxy.", "Port | Clients | Purpose", [][3]string{
		{"15008", "east-west gateways", "mTLS traffic from other clusters to exported pods without a sidecar."},
		{"15020", "Prometheus", "Metrics, at `/metrics` and `/stats/prometheus`."},
		{"15021", "kubelet", "Readiness probe, `/healthz/ready`."},
	}},
	{"## Ingress and egress gateway ports\n\nOn Kubernetes, a Gateway cannot use these ports.", "Port | Clients | Purpose", [][3]string{
		{"15020", "Prometheus", "Metrics, at `/metrics` and `/stats/prometheus`."},
		{"15021", "kubelet, load balancers", "Readiness probe, `/healthz/ready`."},
		{"15054", "Envoy", "DNS for external hosts. Loopback only."},
	}},
	{"## Sidecar ports\n\nAn application must not listen on these ports; see [ISM0215](findings.md#ism0215).", "Port | Clients | Purpose", [][3]string{
		{"15001", "the application", "Redirected outbound traffic."},
		{"15006", "other workloads", "Redirected inbound traffic."},
		{"15020", "Prometheus", "Metrics, at `/metrics` and `/stats/prometheus`. Not redirected."},
		{"15021", "kubelet", "Rewritten application probes and lifecycle hooks, and the sidecar's own probes. Not redirected. Only on Kubernetes."},
		{"15053", "the application", "Redirected DNS queries, UDP and TCP. Loopback only."},
		{"15054", "the sidecar's Envoy", "DNS resolution of external services. Loopback only."},
		{"15000", "none", "First port of the range that a Sidecar resource's `ingress` listeners cannot use."},
		{"15099", "none", "Last port of that range."},
	}},
	{"## Sidecar injection labels\n\nIstio's injection labels apply only while `injection.istioLabel` is true; see [Helm values](helm-values.md).\n" +
		"Pods in `kube-system` and `isthmus-system`, and pods with `hostNetwork` or another mesh's proxy, never get a sidecar.", "Label | On | Effect", [][3]string{
		{"isthmus.dev/inject", "Namespace, Pod", "`enabled` turns injection on; on a pod, it takes precedence over all other labels. On a namespace, any other value turns Istio's labels off. On a pod, `disabled` or `false` turns injection off, as either a label or an annotation."},
		{"istio-injection", "Namespace", "`enabled` turns injection on, unless the namespace has `isthmus.dev/inject`."},
		{"istio.io/rev", "Namespace, Pod", "Any value turns injection on, unless the namespace has the label `isthmus.dev/inject` or `istio-injection`."},
		{"sidecar.istio.io/inject", "Pod", "`true` turns injection on, unless the namespace has the label `isthmus.dev/inject` or `istio-injection`. `false`, as a label or an annotation, turns injection off unless the pod is labelled `isthmus.dev/inject=enabled`."},
		{"istio.io/dataplane-mode", "Namespace, Pod", "`ambient` leaves pods to Istio. `none` on a pod overrides its namespace."},
		{"kubernetes.io/os", "Node", "A pod that requires `windows` gets no sidecar."},
		{"pod-security.kubernetes.io/enforce", "Namespace", "Without the [CNI plugin](../tasks/cni.md), must be unset or `privileged`, because the init container needs `NET_ADMIN`."},
	}},
	{"## Pod annotations\n\nThe injector reads these when a pod is created. They take precedence over the `proxy` [Helm values](helm-values.md).", "Annotation | Default | Effect", [][3]string{
		{"sidecar.istio.io/proxyCPU", "`20m`", "The sidecar's CPU request."},
		{"sidecar.istio.io/proxyMemory", "`64Mi`", "The sidecar's memory request."},
		{"sidecar.istio.io/proxyCPULimit sidecar.istio.io/proxyMemoryLimit", "no limit", "The sidecar's CPU and memory [limits](../operations/production.md#sidecar-resources). `0` means no limit."},
		{"traffic.sidecar.istio.io/excludeInboundPorts traffic.sidecar.istio.io/excludeOutboundPorts", "none", "Comma-separated ports that bypass the sidecar. Excluding outbound port 53 turns DNS capture off, so `clusterset.local` names do not resolve."},
		{"traffic.sidecar.istio.io/includeInboundPorts", "`*`", "The only inbound ports that are redirected; empty means none. No policy applies to other ports, and clients with a sidecar must exclude them too."},
		{"traffic.sidecar.istio.io/excludeOutboundIPRanges", "none", "Comma-separated IPv4 ranges that bypass the sidecar. Exclusions take precedence over outbound inclusions."},
		{"traffic.sidecar.istio.io/includeOutboundIPRanges", "`*`", "The only IPv4 ranges that are redirected, in addition to the mesh's virtual IPs."},
		{"traffic.sidecar.istio.io/includeOutboundPorts", "none", "Outbound ports that are redirected even outside those ranges."},
		{"traffic.sidecar.istio.io/excludeInterfaces", "none", "Comma-separated network interfaces that bypass the sidecar."},
		{"proxy.istio.io/config", "none", "`terminationDrainDuration` is how long the sidecar waits for requests in flight at shutdown; the default is 30s. `concurrency` is the number of Envoy worker threads; by default, and with 0, it [follows the CPU limit](../operations/production.md#envoy-workers)."},
		{"sidecar.istio.io/logLevel", "`warning`", "Envoy's log level."},
		{"sidecar.istio.io/agentLogLevel", "`info`", "The agent's log level."},
		{"sidecar.istio.io/rewriteAppHTTPProbers", "`true`", "`false` leaves probes and HTTP lifecycle hooks unchanged. TCP probes then always pass, and the others fail under STRICT mTLS."},
		{"readiness.status.sidecar.istio.io/initialDelaySeconds readiness.status.sidecar.istio.io/periodSeconds readiness.status.sidecar.istio.io/failureThreshold", "0, 10, 4", "The sidecar's readiness probe."},
		{"prometheus.io/scrape prometheus.io/port prometheus.io/path prometheus.io/scheme", "none", "The application's metrics, which the sidecar [merges](metrics.md#merging-application-metrics) with its own."},
		{"prometheus.istio.io/merge-metrics", "`true`", "`false` leaves the `prometheus.io` annotations unchanged."},
		{"sidecar.istio.io/nativeSidecar sidecar.istio.io/interceptionMode status.sidecar.istio.io/port inject.istio.io/templates", "`true`, `REDIRECT`, `15020`, `sidecar`", "The template `gateway` makes the pod an [ingress or egress gateway](../tasks/ingress.md#run-a-gateway-in-your-own-namespace). For a sidecar, any other value has no effect and produces a warning."},
		{"ambient.istio.io/redirection consul.hashicorp.com/connect-inject-status", "none", "Set by other meshes. They help the injector to recognise those meshes' pods."},
		{"sidecar.istio.io/userVolume", "none", "Volumes to add to the pod, as a JSON array or as an object keyed by name."},
		{"sidecar.istio.io/userVolumeMount", "none", "Volume mounts for the sidecar, in the same forms. Use them for [certificate files](../tasks/gateways.md#use-certificate-files)."},
		{"isthmus.dev/preserve-source", "`false`", "`true` shows the application the [addresses of its TCP clients](../operations/troubleshooting.md#servers-see-every-client-as-127006) instead of 127.0.0.6."},
		{"isthmus.dev/workload-api", "enabled", "`disabled` omits the [SPIFFE Workload API](workload-api.md) socket from the pod."},
	}},
	{"## Annotations on other objects", "Annotation | On | Effect", [][3]string{
		{"isthmus.dev/export-to", "[ServiceExport](serviceexport.md)", "Comma-separated clusters that may call the service. The default is every member."},
		{"isthmus.dev/accept-routes-from", "[ServiceExport](serviceexport.md)", "Comma-separated clusters. If one of them owns the service, this cluster follows its [exported routes](../tasks/traffic.md#shift-traffic-between-clusters) although it has endpoints of its own."},
		{"isthmus.dev/require-sidecar", "[ServiceExport](serviceexport.md)", "`true` denies the edge proxies of all clusters, so clients in other clusters need a sidecar."},
		{"openshift.io/sa.scc.uid-range", "Namespace", "Sidecars run as the last user ID of this range instead of 1337."},
		{"isthmus.dev/cni-namespace", "MutatingWebhookConfiguration", "Set by the chart while the [CNI plugin](../tasks/cni.md) is enabled. `isthmus check` looks for the node agents in this namespace."},
		{"networking.istio.io/exportTo", "[Service](service.md)", "Comma-separated namespaces that see the Service: names, `.` for its own, `*` for all, or `~` for none."},
		{"istio.io/dry-run", "[AuthorizationPolicy](authorizationpolicy.md)", "`true` makes an ALLOW or DENY policy log its decisions without enforcing them."},
		{"isthmus.dev/failure-detection", "[MeshSettings](meshsettings.md), [DestinationRule](destinationrule.md)", "`Patient` (default) or `Fast`: the [failure detection profile](timeouts.md#failure-detection-profiles)."},
		{"isthmus.dev/load-hosts", "[MeshSettings](meshsettings.md)", "`OnDemand` (default) or `All`: whether a sidecar [loads a host](../operations/load-on-demand.md) at its first use, or has every host."},
		{"isthmus.dev/unreachable-exporters", "[MeshSettings](meshsettings.md)", "`Demote` (default), `Serve` or `Withdraw`: what happens to the endpoints of an [unreachable exporter](../tasks/traffic.md#unreachable-exporters)."},
		{"networking.istio.io/traffic-distribution", "[Service](service.md), [ServiceEntry](serviceentry.md)", "`PreferSameZone`, `PreferClose` or `PreferSameNode` makes clients [prefer their zone](../tasks/traffic.md#keep-requests-in-a-zone)."},
		{"service.kubernetes.io/topology-mode", "[Service](service.md)", "`Auto` makes clients prefer their zone."},
		{"service.kubernetes.io/topology-aware-hints", "[Service](service.md)", "The deprecated name of `topology-mode`."},
		{"isthmus.dev/protocol-detection", "[MeshSettings](meshsettings.md)", "`disabled` switches [protocol detection](protocols.md#protocol-detection) off in this cluster."},
		{"isthmus.dev/gateway-max-headers", "[MeshSettings](meshsettings.md)", "The most headers that an [ingress gateway](http.md#ingress-gateways) accepts in a request."},
		{"isthmus.dev/gateway-max-headers-kb", "[MeshSettings](meshsettings.md)", "The largest total size of those headers, in KiB."},
		{"isthmus.dev/gateway-keep-headers", "[MeshSettings](meshsettings.md)", "The trace and request ID headers that an ingress gateway keeps from its clients."},
		{"isthmus.dev/stored-values", "the Namespace `isthmus-system`", "Set by `isthmus install`. It marks the values in the ConfigMap `isthmus-values` as current."},
		{"isthmus.dev/addresses", "the Service `isthmus-gateway`", "Comma-separated `HOST:PORT` addresses that other clusters connect to. The chart sets it from `gateway.addresses`."},
		{"isthmus.dev/proxy", "[WorkloadEntry](workloadentry.md)", "Required. The workload's proxy: `sidecar`, `ingress` or `gateway` (east-west)."},
	}},
	{"## Workload and topology labels", "Label | On | Effect", [][3]string{
		{"service.istio.io/workload-name", "Pod, WorkloadEntry", "The workload name in metrics. On Kubernetes, the default is the name of the pod's controller."},
		{"service.istio.io/canonical-name app.kubernetes.io/name app", "Pod, WorkloadEntry", "The application name in metrics. The first that is set applies."},
		{"service.istio.io/canonical-revision app.kubernetes.io/version version", "Pod, WorkloadEntry", "The version in metrics. The first that is set applies."},
		{"istio", "ingress and egress gateways", "The gateway's role, such as `ingressgateway` or `egressgateway`."},
		{"topology.kubernetes.io/zone", "Node", "The zone of the node's pods. Subsets and `failoverPriority` can select by it."},
		{"topology.kubernetes.io/region", "implicit", "For subsets and `failoverPriority`: the `--region` of the endpoint's cluster."},
		{"topology.istio.io/cluster topology.istio.io/network", "implicit", "For subsets and `failoverPriority`: the name of the endpoint's cluster."},
	}},
	{"## Internal labels and annotations\n\nIsthmus, Kubernetes or kubectl manage these. Do not change them.", "Name | On | Purpose", [][3]string{
		{"isthmus.dev/state isthmus.dev/path isthmus.dev/sha256 isthmus.dev/parts", "Secrets in `isthmus-system`", "Mark and describe the control plane's stored state."},
		{"isthmus.dev/import", "ServiceImport, Service, EndpointSlice", "Marks the objects that the control plane writes for an imported service. The value is the import's name."},
		{"isthmus.dev/injection-skipped", "Pod", "Why the webhook added no sidecar to a selected pod. A pod that opts out by a label does not reach the webhook."},
		{"isthmus.dev/injection-warnings", "Pod", "The webhook's warnings, such as annotations that have no effect."},
		{"app.kubernetes.io/component", "the chart's objects", "Selects control plane, gateway and edge proxy pods."},
		{"app.kubernetes.io/managed-by", "CRDs, ConfigMaps", "Marks objects that Isthmus created."},
		{"gateway.networking.k8s.io/bundle-version multicluster.x-k8s.io/release-version", "CRDs", "Record the CRD's release, so that `isthmus install` does not replace a newer CRD with an older one."},
		{"kubernetes.io/service-name endpointslice.kubernetes.io/managed-by", "EndpointSlice", "Identify the slice's Service and the controller that manages the slice."},
		{"kubectl.kubernetes.io/default-container", "control plane pods", "Selects the container for `kubectl logs`."},
		{"kubernetes.io/hostname", "Node", "The chart spreads its pods over these, and over zones."},
		{"argocd.argoproj.io/sync-options argocd.argoproj.io/compare-options", "CRDs", "Keep Argo CD from deleting a CRD that the chart rendered, and from reporting it as extraneous."},
		{"kubernetes.io/metadata.name", "Namespace", "Used in the webhooks' namespace selectors."},
		{"pod-template-hash", "Pod", "Used to derive the Deployment's name."},
		{"kubectl.kubernetes.io/last-applied-configuration", "any object", "Ignored when objects are compared."},
	}},
}
