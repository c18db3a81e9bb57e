# Where the images controlplane and proxy are, and their tag.
image:
  registry: isthmus.dev
  tag: "" # default: the chart's appVersion
  pullPolicy: "" # default: as Kubernetes does it

controlPlane:
  replicas: 2
  logLevel: info
  # Allow commands that change membership, trust or credentials only to users who have Role isthmus-admin.
  # Otherwise the permission to forward a port suffices. Earlier releases of the CLI cannot run them when this is set.
  requireAdminPermission: false
  # More arguments of isthmus-controlplane, as --otlp-endpoint=…
  args: []
  env: []
  resources:
    requests: {cpu: 250m, memory: 128Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

injection:
  # Istio's labels give pods sidecars, too: istio-injection, istio.io/rev, sidecar.istio.io/inject. Set it to false where Istio runs beside.
  istioLabel: true

validation:
  # reject: the API server rejects configuration objects that have errors. warn: it stores them, and kubectl prints the errors as warnings.
  mode: reject

# The gateways by which other clusters reach this one.
gateway:
  replicas: 2
  type: LoadBalancer # or NodePort; ClusterIP where another Service leads to them
  # Where other clusters reach them, HOST:PORT each; default: as their Service has it.
  addresses: []
  # Turns off the connection limit per source address. Set it if the load balancer hides the clients' addresses.
  noSourceLimit: false
  annotations: {}
  resources:
    requests: {cpu: 100m, memory: 64Mi}
  nodeSelector: {}
  tolerations: []
