# See Row in istiodiff.go. After a change, run: go test ./internal/istiodiff -update
- id: kubernetes-ingress
  effect: breaks
  text: Kubernetes Ingress objects of class istio are not served.
  reason: The Ingress API is frozen, and both kinds of Gateway can express every Ingress.
  fix: replace the Ingress with a Gateway and its routes
  signs:
  - {kind: Ingress, field: spec.ingressClassName, value: ^istio$}
  - {kind: Ingress, field: metadata.annotations, value: 'kubernetes\.io/ingress\.class:istio[] ]'}
- id: proxy-annotations
  effect: breaks
  text: Pods cannot choose TPROXY, virtual interfaces, an injection template, an Envoy bootstrap, or a gateway's own trusted proxies.
  reason: The injector has one sidecar and one gateway, and the topology of gateways is a setting of the mesh.
  fix: remove the annotation; isthmus.dev/preserve-source replaces TPROXY, and MeshSettings has gatewayTopology
  signs:
  - {code: ISM0146, value: 'interceptionMode|kubevirtInterfaces|virtual-interfaces|io/templates|bootstrapOverride|gatewayTopology'}
  uncompared: it is decided at injection
- id: http-route-to-tcp-port
  effect: breaks
  text: An http route cannot lead to a port that declares TCP or TLS, unless the client originates TLS.
  reason: Sidecars use HTTP/2 with each other, which the server's sidecar would pass to the application unchanged.
  fix: declare the destination's port as HTTP
  signs:
  - {code: ISM0207, value: '^spec\.http.*destination'}
- id: policy-closes-undeclared-port
  effect: may-break
  text: On the workloads that a RequestAuthentication selects, ports that declare no protocol accept only HTTP.
  reason: A request that is not recognized as HTTP could otherwise carry forged claim headers.
  fix: declare the protocol of each port, by appProtocol or by its name
  signs:
  - {code: ISM0226, kind: RequestAuthentication}
- id: custom-policy-on-tcp
  effect: breaks
  text: A CUSTOM AuthorizationPolicy denies the TCP connections that it matches, without asking the authorizer.
  reason: External authorization supports only HTTP and gRPC.
  fix: limit the policy to HTTP ports with to.operation.ports
  signs:
  - {code: ISM0243}
- id: load-balancing
  effect: changes
  text: Load balancing is ROUND_ROBIN instead of LEAST_REQUEST. Outlier detection and locality failover are always on.
  reason: Failover between clusters must work without a DestinationRule.
  fix: set trafficPolicy.loadBalancer in a DestinationRule
  signs:
  - {kind: Service}
  uncompared: it shows only in the distribution of many requests
