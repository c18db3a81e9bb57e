package docs

const portsIntro = `<!-- Generated from test/docs/porttables_test.go and mesh/settings: go test ./test/docs -update -->
# Ports, labels and annotations

Ports are TCP unless noted. Between clusters, only the east-west gateway's port 15443 must be reachable, and on a [hub](../tasks/behind-nat.md) also one port for each member that it carries.
`

// portTables are the content of docs/reference/ports.md. The first cell of a row has names, separated by spaces.
var portTables = []struct {
	heading, columns string
	rows             [][3]string
}{
	{"## Control plane ports\n\nThese are the ports on Kubernetes. On plain machines, the package opens 15012, and `--federation-listen` opens 15013.", "Port | Clients | Purpose", [][3]string{
		{"15004", "the CLI, through a port-forward", "Admin API. Loopback only."},
		{"15005", "the CLI, through a port-forward", "Prometheus and Jaeger query APIs. Loopback only."},
		{"15011", "other control-plane replicas", "The leader's state and the followers' reports, over mTLS. Only the leader listens."},
		{"15012", "sidecars, gateways and edge proxies", "xDS, certificates and telemetry, over TLS. The Services are `isthmus-controlplane` and `isthmus-machines`."},
		{"15013", "east-west gateways", "Control plane traffic from other clusters. Only the leader listens."},
		{"15014", "kubelet, Prometheus", "Readiness probe, `/ready`, and the control plane's own metrics, `/metrics`."},
		{"15015", "Prometheus and Grafana, with a credential",
			"With `controlPlane.metricsService`, `/federate` and the query APIs, over mTLS. Only the leader listens."},
		{"15016", "the CLI, with an admin credential", "Admin API and query APIs, over mTLS. Only for [remote administration](../operations/remote-administration.md)."},
		{"10250", "API server", "Sidecar injection and validation webhooks, and the admin API for [teams](../security.md#teams); " +
			"`controlPlane.webhook.port` changes it. The Service `isthmus-webhook` exposes it as port 443."},
		{"15017", "API server", "The webhooks of a control plane that runs without `--webhook-listen`, which the chart always sets."},
		{"15018 15019", "none; kubelet", "With `spire.enabled`, SPIRE's port for agents (loopback only) and its probes."},
	}},
	{"## East-west gateway ports", "Port | Clients | Purpose", [][3]string{
		{"15020", "Prometheus", "Metrics, at `/metrics` and `/stats/prometheus`. On Kubernetes; elsewhere only with `--metrics`."},
		{"15021", "kubelet", "Readiness probe, `/healthz/ready`. Only on Kubernetes."},
		{"15443", "other clusters", "All cross-cluster traffic, routed by SNI. The Service `isthmus-gateway` exposes it. A hub's gateways also connect to each other here."},
		{"15500 15503", "other clusters", "Only on a [hub](../tasks/behind-nat.md): the first and last port of the usual range in `gateway.hubPorts`. Each leads to one member."},
	}},
	{"## Edge proxy ports\n\nThe edge proxy also listens at one port for each imported TCP port, in the range `edge.ports` (20000-29999 by default).", "Port | Clients | Purpose", [][3]string{
		{"15008", "east-west gateways", "mTLS traffic from other clusters to exported pods without a sidecar."},
		{"15020", "Prometheus", "Metrics, at `/metrics` and `/stats/prometheus`."},
		{"15021", "kubelet", "Readiness probe, `/healthz/ready`."},
		{"15054", "Envoy", "The proxy's connections to itself. Loopback only."},
	}},
	{"## Ingress and egress gateway ports\n\nOn Kubernetes, a Gateway cannot use these ports.", "Port | Clients | Purpose", [][3]string{
		{"15020", "Prometheus", "Metrics, at `/metrics` and `/stats/prometheus`."},
		{"15021", "kubelet, load balancers", "Readiness probe, `/healthz/ready`."},
		{"15054", "Envoy", "DNS for external hosts, and the proxy's connections to itself. Loopback only. With `--machine`, it is port 15064."},
	}},
	{"## Sidecar ports\n\nAn application must not listen on these ports; see [ISM0215](findings.md#ism0215). A [machine sidecar](machine-sidecar.md) adds its port offset to them.", "Port | Clients | Purpose", [][3]string{
		{"15001", "the application", "Redirected outbound traffic."},
		{"15006", "other workloads", "Redirected inbound traffic."},
		{"15020", "Prometheus, the application", "Metrics, at `/metrics` and `/stats/prometheus`. Not redirected. " +
			"For scripts that expect Istio: `/healthz/ready`, and from loopback `POST /quitquitquit`, which responds 200 and stops nothing."},
		{"15021", "kubelet", "Rewritten application probes and lifecycle hooks, and the sidecar's own probes. Not redirected. Only on Kubernetes."},
		{"15053", "the application", "Redirected DNS queries, UDP and TCP. Loopback only."},
		{"15054", "the sidecar's Envoy", "DNS resolution of external services, and the sidecar's connections to itself. Loopback only."},
		{"15055", "the sidecar", "Relays DNS queries to the machine's servers. Loopback only. Only with `isthmus workload run` outside the demo."},
		{"15000 15099", "none", "The range that a Sidecar resource's `ingress` listeners cannot use."},
	}},
	{"## Sidecar injection labels\n\nIsthmus's own label is [`isthmus.dev/inject`](#isthmus-settings). Istio's labels apply only while the Helm value `injection.istioLabel` is true.\n" +
		"Otherwise Isthmus acts as the Istio revision `isthmus`: only `istio.io/rev=isthmus` turns injection on, a namespace's revision precedes its pods', and Istio's opt-outs apply to those pods.\n" +
		"A gateway with Istio's fixed image, as istioctl installs it, gets our proxy if its pods are labelled `isthmus.dev/inject=enabled`.\n" +
		"Pods in `kube-system` and `isthmus-system`, and pods with `hostNetwork` or another mesh's proxy, never get a sidecar.", "Label | On | Effect", [][3]string{
		{"istio-injection", "Namespace", "`enabled` turns injection on, unless the namespace has `isthmus.dev/inject`."},
		{"istio.io/rev", "Namespace, Pod", "Any value turns injection on, unless the namespace has the label `isthmus.dev/inject` or `istio-injection`."},
		{"sidecar.istio.io/inject", "Pod", "`true` turns injection on, unless the namespace has the label `isthmus.dev/inject` or `istio-injection`. `false`, as a label or else as an annotation, turns injection off unless the pod is labelled `isthmus.dev/inject=enabled`."},
		{"istio.io/use-waypoint istio.io/use-waypoint-namespace", "Namespace, Service, Pod",
			"Read only to find the pods of an [unenforced guard](../security.md#unenforced-guards)."},
		{"istio.io/dataplane-mode", "Namespace, Pod", "`ambient` leaves pods to Istio. `none` on a pod overrides its namespace."},
		{"kubernetes.io/os", "Node", "A pod that requires `windows` gets no sidecar."},
		{"pod-security.kubernetes.io/enforce", "Namespace", "Without the [CNI plugin](../tasks/cni.md), must be unset or `privileged`, because the init container needs `NET_ADMIN`."},
	}},
	{"## Pod annotations\n\nThe injector reads these when a pod is created. They take precedence over the `proxy` [Helm values](helm-values.md). See also [Isthmus settings](#isthmus-settings).", "Annotation | Default | Effect", [][3]string{
		{"sidecar.istio.io/proxyCPU sidecar.istio.io/proxyMemory", "`20m`, `64Mi`", "The sidecar's requests."},
		{"sidecar.istio.io/proxyCPULimit sidecar.istio.io/proxyMemoryLimit", "no limit", "The sidecar's CPU and memory [limits](../operations/production.md#sidecar-resources). `0` means no limit."},
		{"traffic.sidecar.istio.io/excludeInboundPorts traffic.sidecar.istio.io/excludeOutboundPorts", "none", "Comma-separated ports that bypass the sidecar. Excluding outbound port 53 turns DNS capture off, so `clusterset.local` names do not resolve."},
		{"traffic.sidecar.istio.io/includeInboundPorts", "`*`", "The only inbound ports that are redirected; empty means none. No policy applies to other ports, and clients with a sidecar must exclude them too."},
		{"traffic.sidecar.istio.io/excludeOutboundIPRanges", "none", "Comma-separated IP ranges that bypass the sidecar. Exclusions take precedence over outbound inclusions."},
		{"traffic.sidecar.istio.io/includeOutboundIPRanges", "`*`", "The only IP ranges that are redirected, in addition to the mesh's virtual IPs. IPv4 ranges alone exempt no IPv6."},
		{"traffic.sidecar.istio.io/includeOutboundPorts", "none", "Outbound ports that are redirected even outside those ranges."},
		{"traffic.sidecar.istio.io/excludeInterfaces", "none", "Comma-separated network interfaces that bypass the sidecar."},
		{"proxy.istio.io/config", "none", "[`terminationDrainDuration`](../operations/production.md#sidecars) and [`concurrency`](../operations/production.md#envoy-workers) apply. A concurrency of 0 follows the CPU limit. A gateway also takes [`gatewayTopology.proxyProtocol`](../tasks/ingress.md#keep-the-clients-address)."},
		{"sidecar.istio.io/logLevel sidecar.istio.io/agentLogLevel", "`warning`, `info`", "The log levels of Envoy and the agent."},
		{"sidecar.istio.io/rewriteAppHTTPProbers", "`true`", "`false` leaves probes and HTTP lifecycle hooks unchanged. TCP probes then always pass, and the others fail under STRICT mTLS."},
		{"readiness.status.sidecar.istio.io/initialDelaySeconds readiness.status.sidecar.istio.io/periodSeconds readiness.status.sidecar.istio.io/failureThreshold", "0, 10, 4", "The sidecar's readiness probe."},
		{"prometheus.io/scrape prometheus.io/port prometheus.io/path prometheus.io/scheme", "none", "The application's metrics, which the sidecar [merges](metrics.md#merging-application-metrics) with its own."},
		{"prometheus.istio.io/merge-metrics", "`true`", "`false` leaves the `prometheus.io` annotations unchanged."},
		{"sidecar.istio.io/nativeSidecar sidecar.istio.io/interceptionMode status.sidecar.istio.io/port inject.istio.io/templates", "`true`, `REDIRECT`, `15020`, `sidecar`", "The template `gateway` makes the pod an [ingress or egress gateway](../tasks/ingress.md#run-a-gateway-in-your-own-namespace). For a sidecar, any other value has no effect and produces a warning."},
		{"ambient.istio.io/redirection consul.hashicorp.com/connect-inject-status", "none", "Set by other meshes. They help the injector to recognise those meshes' pods."},
		{"sidecar.istio.io/userVolume sidecar.istio.io/userVolumeMount", "none", "Volumes and the sidecar's mounts, for example of [certificate files](../tasks/ingress.md#use-certificate-files), as a JSON array or an object keyed by name."},
	}},
	{"## Annotations on other objects", "Annotation | On | Effect", [][3]string{
		{"openshift.io/sa.scc.uid-range", "Namespace", "Sidecars run as the last user ID of this range instead of 1337."},
		{"networking.istio.io/exportTo", "[Service](service.md)", "Comma-separated namespaces that see the Service: names, `.` for its own, `*` for all, or `~` for none."},
		{"networking.istio.io/service-type", "[Gateway API Gateway](gateway-api.md#gateways)", "The type of its Service: `LoadBalancer` (default), `NodePort` or `ClusterIP`."},
		{"gateway.istio.io/name-override gateway.istio.io/service-account", "A Gateway of the class `istio`",
			"The names of its Service and Deployment, and of its [ServiceAccount](../tasks/gateway-api.md#adopt-istios-gateways)."},
		{"gateway.networking.k8s.io/gateway-name gateway.istio.io/managed", "A Gateway API Gateway's objects", "Set by Isthmus: the Gateway's name and its controller."},
		{"istio.io/dry-run", "[AuthorizationPolicy](authorizationpolicy.md)", "`true` makes an ALLOW or DENY policy count and log what it would deny, without enforcing it."},
		{"networking.istio.io/traffic-distribution", "[Service](service.md), [ServiceEntry](serviceentry.md)", "`PreferSameZone`, `PreferClose` or `PreferSameNode` makes clients [prefer their zone](../tasks/traffic.md#keep-requests-in-a-zone)."},
		{"service.kubernetes.io/topology-mode service.kubernetes.io/topology-aware-hints", "[Service](service.md)", "`Auto` makes clients prefer their zone."},
		{"service.beta.kubernetes.io/load-balancer-source-ranges", "A gateway's Service", "If the ranges are of one IP family, the Service has only that family."},
		{"service.beta.kubernetes.io/aws-load-balancer-type", "A Gateway's Service", "`gatewayAPI.annotations` sets it only on a new Service."},
	}},
	{"## Workload and topology labels", "Label | On | Effect", [][3]string{
		{"security.istio.io/tlsMode", "[WorkloadEntry](workloadentry.md)", "`istio` declares that the workload has a sidecar, and any other value that it has none. While MeshSettings has `trustIstio`, the injector sets `istio` on pods that lack the label."},
		{"service.istio.io/workload-name", "Pod, WorkloadEntry", "The workload name in metrics. On Kubernetes, the default is the name of the pod's Deployment, Rollout, CronJob or other controller."},
		{"service.istio.io/canonical-name app.kubernetes.io/name app", "Pod, WorkloadEntry", "The application name in metrics. The first that is set applies."},
		{"service.istio.io/canonical-revision app.kubernetes.io/version version", "Pod, WorkloadEntry", "The version in metrics. The first that is set applies."},
		{"istio", "ingress and egress gateways", "The gateway's role, such as `ingressgateway` or `egressgateway`."},
		{"topology.kubernetes.io/zone", "Node", "The zone of the node's pods. Subsets and `failoverPriority` can select by it."},
		{"topology.kubernetes.io/region", "Node", "A new member's default region. Subsets and `failoverPriority` see the member's region."},
		{"topology.istio.io/cluster topology.istio.io/network", "implicit", "For subsets and `failoverPriority`: the name of the endpoint's cluster."},
		{"networking.istio.io/gatewayPort topology.istio.io/controlPlaneClusters", "none", "Only `isthmus migrate` reads them: the port of Istio's east-west gateway, and the sign of a remote istiod."},
		{"networking.istio.io/cluster", "Secret", "For `isthmus migrate`: the cluster of a remote Secret."},
		{"kubernetes.io/ingress.class ingressclass.kubernetes.io/is-default-class", "Ingress, IngressClass", "For `isthmus migrate`: whether Istio serves an Ingress."},
		{"gateway.istio.io/name-override", "Gateway", "For `isthmus migrate`: the name of the Service with which Istio serves it."},
		{"helm.toolkit.fluxcd.io/name kustomize.toolkit.fluxcd.io/name argocd.argoproj.io/instance argocd.argoproj.io/tracking-id", "any", "For `isthmus migrate`: the GitOps tool that manages an object."},
		{"proxy.istio.io/overrides", "Pod", "For `isthmus migrate`: the pod as it was before Istio injected it."},
	}},
	{"## Internal labels and annotations\n\nIsthmus, Kubernetes or kubectl manage these. Do not change them.", "Name | On | Purpose", [][3]string{
		{"sidecar.istio.io/status", "Pod", "Marks an injected pod for Kiali."},
		{"app.kubernetes.io/component app.kubernetes.io/created-by app.kubernetes.io/managed-by kubectl.kubernetes.io/default-container", "Isthmus's own objects", "Standard metadata."},
		{"gateway.networking.k8s.io/bundle-version multicluster.x-k8s.io/release-version", "CRDs", "Record the CRD's release, so that `isthmus install` does not replace a newer CRD with an older one."},
		{"kubernetes.io/service-name endpointslice.kubernetes.io/managed-by kubernetes.io/hostname kubernetes.io/metadata.name pod-template-hash kubectl.kubernetes.io/last-applied-configuration", "various", "Set by Kubernetes or kubectl."},
		{"argocd.argoproj.io/sync-options argocd.argoproj.io/compare-options", "CRDs", "Keep Argo CD from deleting a CRD that the chart rendered, and from reporting it as extraneous."},
	}},
}
