# docs/reference/helm-values.md, values.schema.json and files/defaults.yaml are generated from this file, by
# go test ./deploy/chart -run TestValues -update. Every key needs a comment, which may end with these lines:
#
#   @default VALUE  The default of a key that a profile may set. Such a key is empty here, because Helm gives a
#                   template no way to tell this file's values from the user's.
#   @schema {...}   JSON Schema keywords, in addition to those that follow from the default and the key's name.
#   @optional       null removes the value. For other keys, null means the default.

# The platform whose settings replace the chart's defaults, or `demo`. Your own values take precedence.
# See docs/reference/helm-values.md#profiles.
profile: ""

# The DNS domain of the cluster's Services, as the kubelet's `clusterDomain` sets it.
# See docs/operations/platforms.md#cluster-domain.
# @schema {pattern: "^[a-zA-Z0-9]([-a-zA-Z0-9]*[a-zA-Z0-9])?([.][a-zA-Z0-9]([-a-zA-Z0-9]*[a-zA-Z0-9])?)*[.]?$"}
clusterDomain: cluster.local

# Whether sidecars also carry IPv6 in a dual-stack cluster whose primary IP family is IPv4. Restart the pods after a change.
# A cluster whose primary family is IPv6 needs no setting. See docs/operations/platforms.md#ipv6-and-dual-stack.
dualStack: false

# The `ipFamilyPolicy` of all gateway Services, including those of the Gateway API. If it is empty, an existing Service retains its policy,
# and a new one is single-stack.
# See docs/tasks/ingress.md#serve-ipv6-clients.
# @schema {enum: ["", SingleStack, PreferDualStack]}
ipFamilyPolicy: ""

# Secrets with registry credentials, as names or as `{name: NAME}`. They must exist in isthmus-system and in every namespace that has sidecars.
# @schema {items: {type: [string, object], minLength: 1, required: [name]}}
imagePullSecrets: []

# The security context of the control plane, gateway and edge proxy pods. Your keys are merged into the default; set a key to null to
# remove it.
# @default {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
podSecurityContext: {}

# The images REGISTRY/controlplane:TAG and REGISTRY/proxy:TAG. Sidecars and gateways use the proxy image.
image:
  # The registry and repository prefix of the images. Empty means that of the release, or else `isthmus.dev`, which is never pulled from.
  # See docs/reference/releases.md#default-images.
  registry: ""
  # The image tag. Empty means the tag that the chart was published with, or else the version of the chart or the CLI. Put a tag such as `"1.0"` in quotes.
  tag: ""
  # The imagePullPolicy of all containers, including sidecars. Empty means the Kubernetes default.
  # @schema {enum: ["", Always, IfNotPresent, Never]}
  pullPolicy: ""

# The CRDs. One that something else installed is left unchanged, and Helm never deletes one.
# See docs/operations/platforms.md#crds.
crds:
  # Install the CRDs of `isthmus.dev`.
  isthmus: true
  # Install Istio's CRDs.
  istio: true
  # Install the CRDs of Multi-Cluster Services.
  mcs: true
  # Install the CRDs of the Gateway API. OpenShift manages them itself and rejects others.
  gatewayAPI: false
  # Render the selected CRDs even if the cluster has them from another owner. Argo CD needs this to upgrade them. `isthmus install` ignores it.
  adopt: false

# Creates or joins a federation without the CLI. These values never change an existing membership.
# See docs/tasks/membership.md#declare-the-membership-in-helm-values.
federation:
  # The DNS name of the federation to create, such as `mesh.example.com`. With `joinTokenSecret` it creates none, and the token must match it.
  # @schema {pattern: "^([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?([.][a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)+)?$"}
  # @default ""
  name:
  # The name of this cluster, a DNS label. With `joinTokenSecret` it is optional, and the token must match it.
  # @schema {pattern: "^([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)?$"}
  # @default ""
  cluster:
  # The region of this cluster, which determines the failover order. Empty means the nodes' label `topology.kubernetes.io/region`.
  region: ""
  # The name of a Secret in isthmus-system whose key `token` holds a join token. You can create or replace the Secret after the
  # installation.
  joinTokenSecret: ""
  # The clusters that may join, such as `[{name: west, namespaces: [shop], region: eu, hubs: [east]}]`. For each that has never joined,
  # the authority cluster keeps a join token in the Secret `isthmus-join-NAME`. `isthmus check` names invalid rows.
  # See docs/tasks/gitops.md.
  # @schema {maxItems: 1000}
  invite: []
  # Keep this cluster drained, so that clients use its exported services only where no other cluster can serve them. Changing it
  # restarts the control plane. False does not end a drain that the CLI started.
  # See docs/tasks/drain.md.
  drain: false

# HashiCorp Vault, which can hold the root CA key or certify the root CA.
# See docs/operations/root-key.md.
vault:
  # The URL of Vault, such as `https://vault.example.com:8200`. Empty means that Vault is not used.
  # @schema {pattern: "^(https?://[^@ ]+|unix:///.+)?$"}
  address: ""
  # The Vault Enterprise namespace.
  namespace: ""
  # A Secret in isthmus-system whose key `ca.crt` verifies Vault. Empty means the public CAs.
  # @schema {pattern: "^[-a-z0-9.]*$"}
  caSecret: ""
  # A Secret in isthmus-system whose key `token` holds a Vault token. Use it instead of `kubernetes.role`.
  # @schema {pattern: "^[-a-z0-9.]*$"}
  tokenSecret: ""
  # Vault's Kubernetes auth method.
  kubernetes:
    # The role, which must accept the service account isthmus-controlplane.
    role: ""
    # The path of the auth method.
    # @schema {pattern: "^\\w[\\w.-]*(/\\w[\\w.-]*)*$"}
    mount: kubernetes
    # The audience of the token that Vault gets. Empty sends the pod's own token, with which Vault can read the cluster's CA keys.
    audience: vault
  # The Transit keys that hold root CA keys, as `MOUNT/NAME`. Each new root CA is a new version of the first.
  # @schema {items: {type: string, pattern: "^\\w[\\w.-]*(/\\w[\\w.-]*)+$"}}
  transitKeys: []
  # The PKI engine that certifies the root CA, as `MOUNT` or `MOUNT/issuer/NAME`.
  # @schema {pattern: "^(\\w[\\w.-]*(/\\w[\\w.-]*)*)?$"}
  pki: ""

# The federation's root CA. These values take effect while this cluster is the authority cluster, so set them in every cluster.
rootCA:
  # Where the keys of new root CAs are created. Empty means `vault` with `vault.transitKeys`, `command` with `signerCommand`, and otherwise `local`.
  # @schema {enum: ["", local, vault, command]}
  keyLocation: ""
  # The absolute path, in the control plane's container, of a command that signs with a root CA key in an HSM or a cloud KMS.
  # See docs/operations/root-key.md#use-an-hsm-or-a-cloud-kms.
  # @schema {pattern: "^(/.+)?$"}
  signerCommand: ""
  # Rotate the root CA when it reaches this age: hours, days, weeks or years from `1h` to `5y`, such as `90d`. Empty means never.
  # See docs/operations/certificates.md#rotate-on-a-schedule.
  # @schema {pattern: "^([1-9][0-9]{0,4}[hdwy])?$"}
  rotationInterval: ""
  # The lifetime to request from `certManager` or `vault.pki` for the root CA's certificate, such as `90d`. Empty means `1y`.
  # See docs/operations/root-key.md#when-an-issuer-fails.
  # @schema {pattern: "^([1-9][0-9]{0,4}[hdwy])?$"}
  certificateLifetime: ""
  # Have cert-manager certify the root CA.
  # See docs/tasks/corporate-ca.md#certify-automatically.
  certManager:
    # The issuer, as in a Certificate.
    issuerRef:
      # Its name. Empty turns this off.
      # @schema {pattern: "^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$"}
      name: ""
      # Its kind. An Issuer must be in `isthmus-system`.
      # @schema {pattern: "^[A-Z][A-Za-z0-9]*$"}
      kind: Issuer
      # Its API group.
      # @schema {pattern: "^[a-z0-9.-]+$"}
      group: cert-manager.io

# A SPIRE server in each control plane pod, which issues this cluster's workload certificates.
# See docs/tasks/spiffe.md#on-kubernetes.
spire:
  # Run it. Set this before the cluster creates or joins a federation. It needs `federation.name` and `federation.cluster`.
  enabled: false
  # The image of the SPIRE server. Its entrypoint must be `spire-server run`.
  image: ghcr.io/spiffe/spire-server:1.15.5
  # SPIRE's log level: debug, info, warn or error.
  # @schema {pattern: "^(debug|info|warn|error)$"}
  logLevel: info
  # The resource requests and limits of the SPIRE server and its init container.
  # @optional
  resources:
    requests: {cpu: 50m, memory: 96Mi}

# The leader election of the control plane.
leaderElection:
  # Create a FlowSchema that gives the Lease priority at the API server. Set it to false if you may not create FlowSchemas.
  flowSchema: true

# The Deployment isthmus-controlplane.
controlPlane:
  # The number of replicas. All serve proxies, and one is elected leader. With `autoscaling.enabled` it applies only to the Deployment of `hostNetwork`.
  # @optional
  replicas: 2
  # How long a terminating pod keeps serving, so that kube-proxy and load balancers stop sending connections to it first.
  deregistrationDelay: 3s
  # The initial log level: debug, info, warn or error. `isthmus log` changes the leader's at run time.
  logLevel: info
  # Create the headless Service isthmus-metrics, with `/metrics` on port 15014, and serve `/federate` and the query APIs on its
  # port 15015 to clients with a certificate. See docs/reference/alerts.md.
  metricsService: false
  # Require the Role isthmus-admin for commands that change membership, trust or credentials. If false, permission to port-forward to
  # the control plane is enough. Unset means true.
  # See docs/security.md#admin-permission.
  # @schema {type: boolean}
  requireAdminPermission:
  # Create a ValidatingAdmissionPolicy that keeps the control plane from widening its own permissions. Set it to false if you may not
  # create such policies.
  # See docs/security.md#kubernetes-rbac.
  admissionPolicy: true
  # The admission webhooks, which the API server calls.
  webhook:
    # The pod port. Unset means 10250, which the firewalls of private GKE clusters and of common EKS setups allow. With `hostNetwork` it
    # means 9443, because the kubelet has 10250.
    # @schema {type: integer, minimum: 1024, maximum: 65535}
    port:
  # Serve the webhooks from the nodes' network, in the extra Deployment isthmus-webhook. Set it if the API server cannot reach pod
  # addresses.
  # See docs/operations/platforms.md#webhook-connectivity.
  hostNetwork: false
  # Extra arguments for isthmus-controlplane, such as `--otlp-endpoint=HOST:PORT`.
  # @schema {items: {type: string}}
  args: []
  # Extra environment variables, as in a container's `env`.
  env: []
  # The container's resource requests and limits.
  # @optional
  resources:
    requests: {cpu: 250m, memory: 128Mi}
  # The pods' node selector.
  nodeSelector: {}
  # The pods' tolerations.
  tolerations: []
  # The pods' affinity. Without a `podAntiAffinity` or `topologySpreadConstraints` of your own, the pods prefer different nodes.
  affinity: {}
  # The pods' topology spread constraints. One without a `labelSelector` selects these pods. Empty spreads them over zones and nodes where possible.
  topologySpreadConstraints: []
  # The pods' priority class. Empty means none.
  priorityClassName: system-cluster-critical
  # Extra labels for the pods.
  podLabels: {}
  # Extra annotations for the pods.
  podAnnotations: {}
  # Extra volumes for the pods, for example a ConfigMap with CA certificates.
  volumes: []
  # Extra volume mounts for the container.
  volumeMounts: []
  # The PodDisruptionBudget. With one replica it always allows that pod's eviction.
  podDisruptionBudget:
    # Create it.
    enabled: true
    # How many pods a drain may evict at a time, as a number or a percentage.
    maxUnavailable: 1
    # How many pods must remain, as a number or a percentage. If set, it replaces `maxUnavailable`.
    minAvailable:
  # The HorizontalPodAutoscaler. It needs the metrics API, which metrics-server provides.
  autoscaling:
    # Create it, and leave the number of pods to it.
    enabled: false
    # The fewest pods.
    minReplicas: 2
    # The most pods.
    maxReplicas: 5
    # The average CPU use to aim for, as a percentage of the request.
    targetCPUUtilizationPercentage: 80
    # The autoscaler's `metrics`. If set, they replace the CPU target.
    metrics: []
    # The autoscaler's `behavior`.
    behavior: {}

# Sidecar injection. The label `isthmus.dev/inject=enabled` always enables it.
injection:
  # Also inject for Istio's labels: `istio-injection`, `istio.io/rev` and `sidecar.istio.io/inject`.
  # Set it to false if Istio runs in the same cluster. With false, Isthmus acts as the revision `istio.io/rev=isthmus`, and rejects invalid
  # Istio objects only in isthmus-system and in namespaces with that label or `isthmus.dev/inject=enabled`.
  # @optional
  istioLabel: true
  # How long a sidecar waits for requests in flight at shutdown, such as `45s`. Empty means 30s. A pod's `proxy.istio.io/config`
  # annotation takes precedence, and its `terminationGracePeriodSeconds` limits the wait.
  # See docs/operations/production.md#sidecars.
  terminationDrainDuration: ""

# Defaults for injected sidecars. A pod's annotations take precedence. Changes apply to new pods.
proxy:
  # The image tags of injected sidecars and gateways by namespace, such as `{"*": "0.8.0", staging: ""}`. `*` covers the other
  # namespaces, and an empty tag means `image.tag`. Put tags in quotes. Changing it restarts the control plane.
  # See docs/operations/staged-upgrade.md.
  # @schema {maxProperties: 400}
  tags: {}
  # The resource requests and limits of the sidecar and its init container. Unset requests are 20m and 64Mi.
  # Unset limits stay unset, unless the namespace's ResourceQuota requires them.
  resources: {}
  # The number of Envoy worker threads in sidecars, injected gateways and the east-west gateway. Unset means one for each CPU of the
  # container's limit; without a limit, a sidecar has 1, an injected gateway up to 2 and the east-west gateway up to 4. With 0, an
  # injected proxy that has a CPU limit follows it, and the others have 1.
  # See docs/operations/production.md#envoy-workers.
  # @schema {type: integer, minimum: 0, maximum: 256}
  concurrency:
  # Envoy's initial log level in sidecars: trace, debug, info, warning, error, critical or off. `isthmus proxy log` changes it at run time.
  # @schema {pattern: "^(trace|debug|info|warning|warn|error|critical|off)$"}
  logLevel: warning
  # Outbound networks whose traffic is redirected to the sidecar, as a list or separated by commas. `*` means all.
  # @schema {type: [array, string], items: {type: string}}
  includeIPRanges: "*"
  # Outbound networks whose traffic bypasses the sidecar, such as `[169.254.0.0/16]`.
  # @schema {type: [array, string], items: {type: string}}
  excludeIPRanges: []
  # Outbound ports whose traffic is redirected even outside `includeIPRanges`.
  # @schema {type: [array, string, integer], items: {type: [integer, string]}}
  includeOutboundPorts: []
  # Outbound ports whose traffic bypasses the sidecar.
  # @schema {type: [array, string, integer], items: {type: [integer, string]}}
  excludeOutboundPorts: []
  # Inbound ports whose traffic is redirected to the sidecar. `*` means all. No policy applies to the other ports.
  # @schema {type: [array, string, integer], items: {type: [integer, string]}}
  includeInboundPorts: "*"
  # Inbound ports whose traffic bypasses the sidecar. No policy applies to them.
  # @schema {type: [array, string, integer], items: {type: [integer, string]}}
  excludeInboundPorts: []
  # Point each pod's `prometheus.io` annotations at the sidecar, which then serves the application's metrics with its own.
  # See docs/reference/metrics.md#merging-application-metrics.
  mergeMetrics: true

# The CNI plugin, which lets namespaces at the Pod Security levels `baseline` and `restricted` have sidecars.
# See docs/tasks/cni.md.
cni:
  # Run the DaemonSet isthmus-cni, and inject an init container without privileges. It applies to new pods.
  enabled: false
  # The namespace of the DaemonSet. It must exist, allow privileged pods and have the `imagePullSecrets`.
  # @schema {pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"}
  namespace: kube-system
  # Add the plugin to the nodes' CNI configuration. If false, no file on the nodes changes, and pods get the redirect while their init container waits.
  # @default true
  chained:
  # The container runtime's directory for CNI configuration.
  # @default /etc/cni/net.d
  # @schema {pattern: "^/.+$"}
  confDir:
  # The container runtime's directory for CNI plugins.
  # @default /opt/cni/bin
  # @schema {pattern: "^/.+$"}
  binDir:
  # The directory in which the container runtime mounts the pods' network namespaces.
  # @schema {pattern: "^/.+$"}
  netnsDir: /var/run/netns
  # How many nodes replace their agent at a time, as a number or a percentage.
  maxUnavailable: 10%
  # The container's resource requests and limits.
  # @optional
  resources:
    requests: {cpu: 10m, memory: 32Mi}
  # The pods' node selector. Pods with a sidecar cannot start on a node without the agent.
  nodeSelector: {}
  # The pods' tolerations.
  tolerations: [{operator: Exists}]
  # The pods' affinity, for example to avoid virtual nodes.
  affinity: {}
  # The pods' priority class. Empty means none.
  priorityClassName: system-node-critical
  # Extra labels for the pods.
  podLabels: {}
  # Extra annotations for the pods.
  podAnnotations: {}

# The validating webhook for mesh configuration.
validation:
  # With `reject`, the API server rejects objects that have errors. With `warn`, it stores them and kubectl prints the errors as warnings.
  # @schema {enum: [reject, warn]}
  mode: reject

# The east-west gateway, through which other clusters reach this one.
gateway:
  # The number of gateway pods. It is ignored if `autoscaling.enabled` is true.
  # @optional
  replicas: 2
  # The type of the Service isthmus-gateway: LoadBalancer, NodePort or ClusterIP. With ClusterIP, expose the pods yourself and set `addresses`.
  # @default LoadBalancer
  type:
  # The HOST:PORT addresses that other clusters connect to. If empty, they use the load balancer's address, or the node addresses if `type` is NodePort.
  # @schema {type: [array, string], items: {type: string}}
  addresses: []
  # The hubs through which other clusters reach this one, if it accepts no inbound connections. The Service then has no load balancer.
  # Changing it restarts the control plane. See docs/tasks/behind-nat.md.
  # @schema {type: [array, string], maxItems: 4, items: {type: string, pattern: "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"}}
  via: []
  # The ports at which this cluster carries members that can only dial out, one each, such as `15500-15503`. The Service exposes all of
  # them; with NodePort they are also the node ports. Empty carries none. Changing it restarts the control plane.
  # @schema {pattern: "^([0-9]{4,5}-[0-9]{4,5})?$"}
  hubPorts: ""
  # Extra environment variables, as in a container's `env`, such as `HTTPS_PROXY` for the connections to hubs.
  env: []
  # Turn off the connection limit per source address. Set it if the load balancer hides client addresses.
  # @default false
  noSourceLimit:
  # How long a terminating pod keeps serving before it drains. Set it to the time that your load balancer needs to stop sending it new
  # connections.
  # @default 10s
  deregistrationDelay:
  # How long the pod then waits for other clusters to move their connections. The pod's grace period is the sum of both durations plus 10 s.
  terminationDrainDuration: 30s
  # Annotations for the Service, for example to configure a cloud load balancer.
  annotations: {}
  # The Service's `externalTrafficPolicy`. `Local` preserves client addresses and avoids a second hop between nodes.
  externalTrafficPolicy: Local
  # The CIDRs from which the load balancer accepts connections. Empty means all.
  loadBalancerSourceRanges: []
  # The IP address to request for the load balancer. Some providers use an annotation instead.
  loadBalancerIP: ""
  # The Service's `loadBalancerClass`. Kubernetes does not let you change it on an existing Service.
  loadBalancerClass: ""
  # The Service's node port. 0 lets Kubernetes choose.
  nodePort: 0
  # How many seconds a new pod must be ready before a rollout stops an old one. Set it to the time that your load balancer needs to start using a pod.
  # @default 10
  minReadySeconds:
  # The container's resource requests and limits.
  # @optional
  resources:
    requests: {cpu: 100m, memory: 64Mi}
  # The pods' node selector.
  nodeSelector: {}
  # The pods' tolerations.
  tolerations: []
  # The pods' affinity. Without a `podAntiAffinity` or `topologySpreadConstraints` of your own, the pods prefer different nodes.
  affinity: {}
  # The pods' topology spread constraints. One without a `labelSelector` selects these pods. Empty spreads them over zones and nodes where possible.
  topologySpreadConstraints: []
  # The pods' priority class. Empty means none.
  priorityClassName: system-cluster-critical
  # Extra labels for the pods.
  podLabels: {}
  # Extra annotations for the pods.
  podAnnotations: {}
  # Extra volumes for the pods, for example a ConfigMap with CA certificates.
  volumes: []
  # Extra volume mounts for the container.
  volumeMounts: []
  # The PodDisruptionBudget. With one replica it always allows that pod's eviction.
  podDisruptionBudget:
    # Create it.
    enabled: true
    # How many pods a drain may evict at a time, as a number or a percentage.
    maxUnavailable: 1
    # How many pods must remain, as a number or a percentage. If set, it replaces `maxUnavailable`.
    minAvailable:
  # The HorizontalPodAutoscaler. It needs the metrics API, which metrics-server provides.
  autoscaling:
    # Create it, and leave the number of pods to it.
    enabled: false
    # The fewest pods.
    minReplicas: 2
    # The most pods.
    maxReplicas: 5
    # The average CPU use to aim for, as a percentage of the request.
    targetCPUUtilizationPercentage: 80
    # The autoscaler's `metrics`. If set, they replace the CPU target.
    metrics: []
    # The autoscaler's `behavior`.
    behavior: {}

# The edge proxy, which carries traffic between clusters for pods without a sidecar.
edge:
  # Install it. If false, pods without a sidecar can neither call nor serve other clusters.
  enabled: true
  # The number of pods. It is ignored if `autoscaling.enabled` is true.
  replicas: 2
  # The range of pod ports for imported services, within 16000-32767. Each TCP port of an import takes one.
  # @schema {pattern: "^[1-9][0-9]{0,4}-[1-9][0-9]{0,4}$"}
  ports: 20000-29999
  # The number of Envoy's worker threads in each pod. If it is unset, it follows the CPU limit, and is at most 2 without a limit.
  # @schema {type: integer, minimum: 1}
  concurrency:
  # How long a terminating pod keeps serving before it drains, while the control plane removes it from the EndpointSlices of all imports. Raise it if you have thousands of imports.
  deregistrationDelay: 10s
  # How long the pod then waits for open connections. The pod's grace period is the sum of both durations plus 10 s.
  terminationDrainDuration: 30s
  # The container's resource requests and limits.
  resources:
    requests: {cpu: 50m, memory: 96Mi}
  # The pods' node selector.
  nodeSelector: {}
  # The pods' tolerations.
  tolerations: []
  # The pods' affinity. Without a `podAntiAffinity` or `topologySpreadConstraints` of your own, the pods prefer different nodes.
  affinity: {}
  # The pods' topology spread constraints. One without a `labelSelector` selects these pods. Empty spreads them over zones and nodes where possible.
  topologySpreadConstraints: []
  # The pods' priority class. Empty means none.
  priorityClassName: system-cluster-critical
  # Extra labels for the pods.
  podLabels: {}
  # Extra annotations for the pods.
  podAnnotations: {}
  # Extra volumes for the pods, for example a ConfigMap with CA certificates.
  volumes: []
  # Extra volume mounts for the container.
  volumeMounts: []
  # The PodDisruptionBudget. With one replica it always allows that pod's eviction.
  podDisruptionBudget:
    # Create it.
    enabled: true
    # How many pods a drain may evict at a time, as a number or a percentage.
    maxUnavailable: 1
    # How many pods must remain, as a number or a percentage. If set, it replaces `maxUnavailable`.
    minAvailable:
  # The HorizontalPodAutoscaler. It needs the metrics API, which metrics-server provides.
  autoscaling:
    # Create it, and leave the number of pods to it.
    enabled: false
    # The fewest pods.
    minReplicas: 2
    # The most pods.
    maxReplicas: 5
    # The average CPU use to aim for, as a percentage of the request.
    targetCPUUtilizationPercentage: 80
    # The autoscaler's `metrics`. If set, they replace the CPU target.
    metrics: []
    # The autoscaler's `behavior`.
    behavior: {}

# The ingress gateway, with the Service isthmus-ingressgateway. Gateways select it with `istio: ingressgateway`.
ingress:
  # Install it.
  # @default false
  enabled:
  # The number of pods. It is ignored if `autoscaling.enabled` is true.
  # @optional
  replicas: 2
  # The number of Envoy's worker threads in each pod. If it is unset, it follows the CPU limit, and is at most 2 without a limit.
  # @schema {type: integer, minimum: 1}
  concurrency:
  # Service ports in addition to 80 and 443, such as `{name: tcp-postgres, port: 5432}`. `targetPort` defaults to `port`. An entry for TCP port 80 or 443 amends it, for example with a `nodePort`.
  # @schema {items: {type: object, required: [port], additionalProperties: false, properties: {name: {type: string}, port: {type: integer, minimum: 1, maximum: 65535}, targetPort: {type: integer, minimum: 1, maximum: 65535}, nodePort: {type: integer}, protocol: {enum: [TCP, UDP]}, appProtocol: {type: string}}}}
  extraPorts: []
  # The type of the Service: LoadBalancer, NodePort or ClusterIP.
  # @default LoadBalancer
  type:
  # Annotations for the Service, for example to configure a cloud load balancer.
  annotations: {}
  # The Service's `externalTrafficPolicy`. `Local` preserves client addresses and avoids a second hop between nodes.
  externalTrafficPolicy: Local
  # The CIDRs from which the load balancer accepts connections. Empty means all.
  loadBalancerSourceRanges: []
  # The IP address to request for the load balancer. Some providers use an annotation instead.
  loadBalancerIP: ""
  # The Service's `loadBalancerClass`. Kubernetes does not let you change it on an existing Service.
  loadBalancerClass: ""
  # How long a terminating pod keeps serving before it drains. Set it to the time that your load balancer needs to stop sending it new connections.
  # @default 10s
  deregistrationDelay:
  # How long the pod then waits for requests in flight. The pod's grace period is the sum of both durations plus 10 s.
  terminationDrainDuration: 30s
  # How many seconds a new pod must be ready before a rollout stops an old one. Set it to the time that your load balancer needs to start using a pod.
  # @default 10
  minReadySeconds:
  # The container's resource requests and limits.
  # @optional
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  # The pods' node selector.
  nodeSelector: {}
  # The pods' tolerations.
  tolerations: []
  # The pods' affinity. Without a `podAntiAffinity` or `topologySpreadConstraints` of your own, the pods prefer different nodes.
  affinity: {}
  # The pods' topology spread constraints. One without a `labelSelector` selects these pods. Empty spreads them over zones and nodes where possible.
  topologySpreadConstraints: []
  # The pods' priority class. Empty means none.
  priorityClassName: ""
  # Extra labels for the pods.
  podLabels: {}
  # Extra annotations for the pods.
  podAnnotations: {}
  # Extra volumes for the pods, for example a ConfigMap with CA certificates.
  volumes: []
  # Extra volume mounts for the container.
  volumeMounts: []
  # The PodDisruptionBudget. With one replica it always allows that pod's eviction.
  podDisruptionBudget:
    # Create it.
    enabled: true
    # How many pods a drain may evict at a time, as a number or a percentage.
    maxUnavailable: 1
    # How many pods must remain, as a number or a percentage. If set, it replaces `maxUnavailable`.
    minAvailable:
  # The HorizontalPodAutoscaler. It needs the metrics API, which metrics-server provides.
  autoscaling:
    # Create it, and leave the number of pods to it.
    enabled: false
    # The fewest pods.
    minReplicas: 2
    # The most pods.
    maxReplicas: 5
    # The average CPU use to aim for, as a percentage of the request.
    targetCPUUtilizationPercentage: 80
    # The autoscaler's `metrics`. If set, they replace the CPU target.
    metrics: []
    # The autoscaler's `behavior`.
    behavior: {}

# Gateways of the Gateway API. Routes that attach to Services need none of these values. `crds.gatewayAPI` installs the CRDs.
# See docs/tasks/gateway-api.md.
gatewayAPI:
  # Run the Deployment isthmus-provisioner, which creates a Deployment and a Service for each Gateway of the class `isthmus`. Its pod
  # has the control plane's node selection, priority class, extra labels and annotations.
  # See docs/reference/gateway-api.md#gateways.
  gateways: true
  # Serve the Gateways of the class `istio` too, once no istiod runs. The provisioner then replaces that GatewayClass with its own.
  # See docs/tasks/gateway-api.md#adopt-istios-gateways.
  adoptIstioClass: false
  # The namespaces in which the provisioner may manage Deployments and read Secrets. List those of your Gateways and of their certificates; they must exist. Empty means all.
  # @schema {items: {type: string, pattern: "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"}}
  namespaces: []
  # The provisioner's resource requests and limits. Unset requests are 10m and 32Mi, and unset limits are the control plane's.
  resources: {}
  # The number of pods with which a Gateway starts. Scale its Deployment to change that later.
  # @schema {minimum: 1}
  replicas: 2
  # Default annotations for new LoadBalancer Services. A Gateway's own take precedence.
  annotations: {}
  # The `externalTrafficPolicy` of their LoadBalancer Services. Existing Services of the class `istio` keep theirs.
  # See docs/operations/load-balancers.md.
  externalTrafficPolicy: Local
  # How long a Gateway's terminating pod keeps serving before it drains. Set it to the time that your load balancer needs to stop
  # sending it new connections.
  # @default 10s
  deregistrationDelay:
  # How many seconds a Gateway's new pod must be ready before a rollout stops an old one. Set it to the time that your load balancer
  # needs to start using a pod.
  # @default 10
  minReadySeconds:

# The egress gateway, with the ClusterIP Service isthmus-egressgateway. Gateways select it with `istio: egressgateway`.
egress:
  # Install it.
  enabled: false
  # The number of pods. It is ignored if `autoscaling.enabled` is true.
  # @optional
  replicas: 2
  # The number of Envoy's worker threads in each pod. If it is unset, it follows the CPU limit, and is at most 2 without a limit.
  # @schema {type: integer, minimum: 1}
  concurrency:
  # Service ports in addition to 80 and 443, such as `{name: tcp-postgres, port: 5432}`. `targetPort` defaults to `port`. An entry for TCP port 80 or 443 amends it, for example with a `nodePort`.
  # @schema {items: {type: object, required: [port], additionalProperties: false, properties: {name: {type: string}, port: {type: integer, minimum: 1, maximum: 65535}, targetPort: {type: integer, minimum: 1, maximum: 65535}, nodePort: {type: integer}, protocol: {enum: [TCP, UDP]}, appProtocol: {type: string}}}}
  extraPorts: []
  # Annotations for the Service.
  annotations: {}
  # How long a terminating pod keeps serving before it drains, while sidecars learn of its withdrawal.
  deregistrationDelay: 5s
  # How long the pod then waits for requests in flight. The pod's grace period is the sum of both durations plus 10 s.
  terminationDrainDuration: 30s
  # The container's resource requests and limits.
  # @optional
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  # The pods' node selector.
  nodeSelector: {}
  # The pods' tolerations.
  tolerations: []
  # The pods' affinity. Without a `podAntiAffinity` or `topologySpreadConstraints` of your own, the pods prefer different nodes.
  affinity: {}
  # The pods' topology spread constraints. One without a `labelSelector` selects these pods. Empty spreads them over zones and nodes where possible.
  topologySpreadConstraints: []
  # The pods' priority class. Empty means none.
  priorityClassName: ""
  # Extra labels for the pods.
  podLabels: {}
  # Extra annotations for the pods.
  podAnnotations: {}
  # Extra volumes for the pods, for example a ConfigMap with CA certificates.
  volumes: []
  # Extra volume mounts for the container.
  volumeMounts: []
  # The PodDisruptionBudget. With one replica it always allows that pod's eviction.
  podDisruptionBudget:
    # Create it.
    enabled: true
    # How many pods a drain may evict at a time, as a number or a percentage.
    maxUnavailable: 1
    # How many pods must remain, as a number or a percentage. If set, it replaces `maxUnavailable`.
    minAvailable:
  # The HorizontalPodAutoscaler. It needs the metrics API, which metrics-server provides.
  autoscaling:
    # Create it, and leave the number of pods to it.
    enabled: false
    # The fewest pods.
    minReplicas: 2
    # The most pods.
    maxReplicas: 5
    # The average CPU use to aim for, as a percentage of the request.
    targetCPUUtilizationPercentage: 80
    # The autoscaler's `metrics`. If set, they replace the CPU target.
    metrics: []
    # The autoscaler's `behavior`.
    behavior: {}

# Users who have only namespace permissions. See docs/tasks/teams.md.
teams:
  # Add the ClusterRoles isthmus-view and isthmus-edit to the built-in roles view, edit and admin.
  aggregateRoles: false
  # The groups whose CLI may connect to the control plane, which shows each user only their namespaces. Empty turns that off.
  # @schema {items: {type: string}}
  groups: ["system:authenticated"]

# A dashboard at a stable address, where users sign in and see only their namespaces.
# See docs/tasks/dashboard-shared.md.
dashboard:
  # Install it, with the Service isthmus-dashboard. This also turns on `controlPlane.requireAdminPermission`.
  # @default false
  enabled:
  # The URL of the gateway in front of it, such as `https://mesh.example.com`. If empty, only a forwarded port reaches it.
  externalURL: ""
  # Let users with the write permission change routes. The dashboard may then update routes in all namespaces.
  allowWrites: false
  # Let users with the tap permission watch live requests. The control plane needs `--allow-tap` too.
  allowTap: false
  # Sign-in by OpenID Connect. Kubernetes tokens always work.
  oidc:
    # The provider's issuer URL. Empty disables OIDC.
    issuer: ""
    # The dashboard's client ID.
    clientID: ""
    # A Secret with the key `client-secret`. Empty means a public client.
    clientSecretName: ""
    # A ConfigMap with the provider's CA in the key `ca.crt`. Empty means the public CAs.
    caConfigMapName: ""
    # The scopes to request in addition to `openid`.
    # @schema {items: {type: string}}
    scopes: [email, profile]
  # Namespaces that OIDC groups may use in addition to RBAC, such as `{name: team-a, view: [shop], write: [], tap: []}`. `*` means all.
  # @schema {items: {type: object, required: [name], additionalProperties: false, properties: {name: {type: string}, view: {type: array, items: {type: string}}, write: {type: array, items: {type: string}}, tap: {type: array, items: {type: string}}}}}
  groups: []
  # Extra arguments of `isthmus dashboard serve`.
  # @schema {items: {type: string}}
  args: []
  # Extra environment variables, as in a container's `env`, such as `HTTPS_PROXY`.
  env: []
  # The container's resource requests and limits.
  # @optional
  resources:
    requests: {cpu: 20m, memory: 64Mi}
  # The pod's node selector.
  nodeSelector: {}
  # The pod's tolerations.
  tolerations: []

# Machines outside the cluster that join its mesh. Machines and pods must be able to route to each other's addresses.
# See docs/tasks/machines-kubernetes.md.
machines:
  # Let machines enroll. This creates the Service isthmus-machines, which exposes the control plane's port 15012, and allows the control plane to write WorkloadEntries.
  enabled: false
  # The type of the Service: LoadBalancer, NodePort or ClusterIP. With ClusterIP, expose the Service yourself and set `address`.
  type: LoadBalancer
  # The HOST:PORT that enrollment tokens contain. If empty, it is the load balancer's address, or a node's if `type` is NodePort.
  # @schema {pattern: "^([^,: ]+:[0-9]+)?$"}
  address: ""
  # Annotations for the Service, for example to request an internal load balancer.
  annotations: {}
  # The CIDRs from which the load balancer accepts connections. Empty means all.
  loadBalancerSourceRanges: []
  # The IP address to request for the load balancer. Some providers use an annotation instead.
  loadBalancerIP: ""
  # The Service's `loadBalancerClass`. Kubernetes does not let you change it on an existing Service.
  loadBalancerClass: ""
  # The Service's node port. 0 lets Kubernetes choose.
  nodePort: 0

# NetworkPolicies for the pods in isthmus-system. They allow all egress, and ingress only to the ports that need it.
networkPolicy:
  # Create them.
  enabled: false
  # Who may read the metrics ports, as in a NetworkPolicy's `from`. Empty means everyone.
  # @schema {items: {type: object, minProperties: 1, additionalProperties: false, properties: {namespaceSelector: {}, podSelector: {}, ipBlock: {}}}}
  metricsFrom: []
  # Who may reach other clusters through the edge proxy, as in a NetworkPolicy's `from`. Empty means everyone, including hosts outside the cluster that can route to pods.
  # @schema {items: {type: object, minProperties: 1, additionalProperties: false, properties: {namespaceSelector: {}, podSelector: {}, ipBlock: {}}}}
  edgeFrom: []

# PodMonitors for the Prometheus Operator, whose CRDs must be installed first.
podMonitor:
  # Create PodMonitors for the control plane, the gateways and the edge proxy.
  enabled: false
  # Also create one for the proxies in all namespaces. Their metrics include those that they merge from applications.
  sidecars: true
  # Extra labels for the PodMonitors, to match your Prometheus's `podMonitorSelector`.
  labels: {}
  # The scrape interval, such as `30s`. Empty means Prometheus's default.
  # @schema {pattern: "^([0-9]+(ms|s|m|h))*$"}
  interval: ""

# The ResourceQuota isthmus-critical-pods. GKE admits pods of the priority classes `system-cluster-critical` and `system-node-critical`
# only in a namespace that has one.
resourceQuota:
  # Create it. It sets no practical limit.
  enabled: true
