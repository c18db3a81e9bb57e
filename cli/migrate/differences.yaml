# See Row in istiodiff.go. After a change, run: go test ./cli/migrate -update
- id: kubernetes-ingress
  effect: breaks
  text: Kubernetes Ingress objects are not served.
  reason: The Ingress API is frozen, and both kinds of Gateway can express every Ingress.
  fix: replace the Ingress with a Gateway and its routes
  signs:
  - {reason: true, check: "any Ingress that Istio serves by its IngressClass, its annotation or ingressControllerMode"}
- id: envoy-filter
  effect: breaks
  text: >-
    EnvoyFilters are supported for a list of purposes, at gateways and inbound sidecars. Patches of a sidecar's outbound traffic
    are rejected.
  reason: The names and shapes of Envoy's resources are not an interface.
  fix: move the filter to the server or a gateway
  see: envoyfilter.md
  signs:
  - {code: ISM0102, kind: EnvoyFilter, level: error}
- id: wasm-plugin
  effect: breaks
  text: WasmPlugin is not supported.
  reason: Isthmus does not distribute Wasm modules.
  fix: use an external authorizer, Lua or a RateLimit
  see: ../security.md#unenforced-guards
  signs:
  - {code: ISM0102, kind: WasmPlugin, level: error}
- id: rejected-field
  effect: breaks
  text: >-
    Some objects that Istio stores are rejected. Examples are ProxyConfig, policies at waypoints, Unix sockets, a Sidecar's bind
    and captureMode NONE, a Gateway's certificate files, a ServiceEntry below cluster.local, an external jwksUri without HTTPS,
    a principal that can never match, and a VirtualService with over 256 hosts or 1,024 routes.
  reason: An object is never silently without effect. Each kind's page lists its fields and limits.
  fix: follow the finding's fix
  signs:
  - {code: ISM0102, level: error}
  - {code: ISM0104, level: error}
  - {code: ISM0150, level: error}
  - {code: ISM0271, level: error}
- id: proxy-annotations
  effect: breaks
  text: >-
    Pods cannot choose TPROXY, virtual interfaces, an injection template, an Envoy bootstrap, or a gateway's own trusted
    proxies.
  reason: The injector has one sidecar and one gateway, and the topology of gateways is a setting of the mesh.
  fix: remove the annotation; isthmus.dev/preserve-source replaces TPROXY, and MeshSettings has gatewayTopology
  uncompared: it is decided at injection
  signs:
  - {code: ISM0146, value: 'interceptionMode|kubevirtInterfaces|virtual-interfaces|io/templates|bootstrapOverride|gatewayTopology'}
- id: http-route-to-tls-port
  effect: breaks
  text: An http route cannot lead to a port that declares TLS, unless the client originates TLS.
  reason: Plaintext is never sent to a TLS port.
  fix: declare the destination's port as HTTP, or set tls.mode in a DestinationRule
  signs:
  - {code: ISM0207, path: '^spec\.http.*(route|mirror)'}
- id: custom-policy-on-tcp
  effect: breaks
  text: A CUSTOM AuthorizationPolicy denies the TCP connections that it matches, without asking the authorizer.
  reason: External authorization supports only HTTP and gRPC.
  fix: limit the policy to HTTP ports with to.operation.ports
  signs:
  - {code: ISM0243}
- id: unmet-tls
  effect: breaks
  text: >-
    A sidecar terminates no TLS of its own, and originates none to address ranges or headless Services. ISTIO_MUTUAL reaches a
    ServiceEntry's only address, and not its endpoints. Such paths are closed.
  reason: A demand for TLS never becomes plaintext.
  fix: reach the pods through a Service or a workloadSelector
  see: ../security.md#strict-guards
  signs:
  - {code: ISM0164}
- id: gateway-credential
  effect: breaks
  text: A DestinationRule in a tenant's namespace cannot use a shared gateway's client certificate.
  reason: The tenant could present the gateway's identity to any server.
  fix: move the DestinationRule to the gateway's namespace
  see: ../tasks/ingress.md#who-uses-a-credential
  signs:
  - {code: ISM0356, reason: true}
- id: loopback-endpoint
  effect: breaks
  text: >-
    A ServiceEntry's endpoint on loopback serves only as an external authorizer, for its own namespace unless that is a root
    namespace.
  reason: A tenant could otherwise reach the loopback of other namespaces' pods.
  fix: move the ServiceEntry to the root namespace, and route to a Service instead
  signs:
  - {code: ISM0242, reason: true}
  - {code: ISM0204, reason: true}
- id: route-leaves-namespace
  effect: breaks
  text: >-
    A VirtualService for another namespace's Service applies only to its own clients if it has a destination or mirror outside the
    Service's namespace, a redirect, a direct response or a fault. Root namespaces are exempt.
  reason: Any namespace could otherwise receive or answer other namespaces' requests for a Service.
  fix: list the VirtualService's namespace for the host in hostOwners, or move the VirtualService to the Service's namespace
  see: namespaces.md#virtualservices-in-the-mesh
  signs:
  - {code: ISM0229, reason: true}
- id: deny-matches-plaintext
  effect: breaks
  text: >-
    Unless a PeerAuthentication sets PERMISSIVE, a plaintext client matches the principals, namespaces and service accounts of a DENY
    or CUSTOM policy, and those that an ALLOW policy excepts.
  reason: A denied pod could otherwise connect to the server's IP address without its certificate.
  fix: set the mode PERMISSIVE or STRICT in a PeerAuthentication
  see: authorizationpolicy.md
  signs:
  - {code: ISM0148, reason: true}
- id: headless-routes
  effect: breaks
  text: A VirtualService does not apply to a sidecar's requests to a headless Service.
  reason: The client's sidecar passes the connection to the pod that the client chose, without reading it.
  fix: route a Service that has a cluster IP
  signs:
  - {reason: true, check: "any route for a headless Service, also by a wildcard"}
- id: host-at-entry-address
  effect: breaks
  text: >-
    At an address that a ServiceEntry lists, the Host header or the SNI selects no other host, neither that of a second
    ServiceEntry with the address nor one that only a VirtualService names.
  reason: Sidecars load a service when its address is first used.
  fix: give the host a ServiceEntry of its own, without that address, and have clients resolve the host's name
  see: protocols.md#routing-by-host-and-sni
  signs:
  - {code: ISM0230, reason: true}
  - {reason: true, check: "any HTTP route for a host that nothing defines, if a ServiceEntry has addresses and the HTTP port 80"}
- id: entry-as-parent
  effect: breaks
  text: A Gateway API route cannot have a ServiceEntry as its parent.
  reason: That parent is an extension of Istio, and a VirtualService does the same.
  fix: route the host with a VirtualService
  signs:
  - {kind: HTTPRoute, field: spec.parentRefs.kind, value: ^ServiceEntry$}
  - {kind: GRPCRoute, field: spec.parentRefs.kind, value: ^ServiceEntry$}
  - {kind: TCPRoute, field: spec.parentRefs.kind, value: ^ServiceEntry$}
  - {kind: TLSRoute, field: spec.parentRefs.kind, value: ^ServiceEntry$}
- id: route-export-at-gateway
  effect: opens
  text: >-
    A gateway serves a VirtualService that is exported to its Gateway's namespace. Istio also requires the namespace of the
    gateway's pods.
  reason: A namespace needs no export to route its own Gateway.
  fix: >-
    add the pods' namespace to exportTo if the route is meant to be served, and otherwise remove the Gateway from the
    VirtualService
  signs:
  - {code: ISM0261, reason: true}
- id: mtls-stays-on
  effect: may-open
  text: >-
    Sidecars use mTLS with each other despite mode DISABLE in a PeerAuthentication, or enableAutoMtls: false. Rules for
    principals then match.
  reason: Only a DestinationRule turns mTLS off, so a client needs no knowledge of the server's policies.
  fix: check the ALLOW rules that name principals or namespaces
  signs:
  - {code: ISM0121}
  - {kind: MeshConfig, field: enableAutoMtls, value: ^false$}
- id: mtls-on-listed-port
  effect: may-open
  text: A port in portLevelSettings without tls uses mTLS, although the DestinationRule disables it for the host.
  reason: Port settings replace all of the host's, as Istio's reference says.
  fix: repeat tls for that port
  signs:
  - {reason: true, check: "any DestinationRule that has the mode DISABLE, and a port without tls"}
- id: name-at-listed-host
  effect: may-open
  text: >-
    Under REGISTRY_ONLY, a connection to a ServiceEntry's host reaches that host with any SNI or Host header. A shared server,
    such as a CDN, may then serve another site.
  reason: The virtual IP selects the host, so that clients without SNI work.
  fix: to restrict the names, route the host through an egress gateway
  signs:
  - {reason: true, check: "the first ServiceEntry with HTTP or TLS ports under REGISTRY_ONLY"}
- id: headless-server-names
  effect: may-open
  text: With ISTIO_MUTUAL, subjectAltNames are not checked for a headless Service. The pod's own identity is.
  reason: The client's sidecar passes the connection to the pod that the client chose.
  fix: use a Service that has a cluster IP
  signs:
  - {reason: true, check: "any DestinationRule that has subjectAltNames for a headless Service"}
- id: several-authorizers
  effect: may-open
  text: A workload can have CUSTOM policies with different providers. Istio denies all that those policies match.
  reason: Each policy asks its own provider.
  fix: if the policies select the same workload, check that its requests are meant to be served
  signs:
  - {reason: true, check: "any AuthorizationPolicy that names a second provider in its namespace"}
- id: shadowed-at-gateway
  effect: may-break
  text: A namespace's routes through its own Gateway take precedence over other namespaces' routes, even a catch-all route.
  reason: A tenant cannot take a path from the host's owner.
  fix: narrow the route that takes precedence, or move the Gateway to a namespace without routes
  see: namespaces.md#gateways
  signs:
  - {code: ISM0225, reason: true}
- id: routes-between-namespaces
  effect: may-break
  text: >-
    Of several namespaces' VirtualServices for a host, the client's or the service's applies, instead of the oldest. A tenant's
    wildcard applies only to its own clients and services. A ServiceEntry's own clients ignore other tenants' routes.
  reason: One namespace never changes what another declared for itself.
  fix: keep one VirtualService for the host, in the service's or a root namespace
  see: namespaces.md#virtualservices-in-the-mesh
  signs:
  - {reason: true, check: "any VirtualService that competes with another namespace for a host"}
  - {code: ISM0225, reason: true}
  - {code: ISM0229, kind: VirtualService}
- id: scope-hides-no-routes
  effect: may-break
  text: >-
    A VirtualService applies to a host even if the client's Sidecar does not list the VirtualService's namespace. Destinations
    outside the scope then get 503.
  reason: A Sidecar selects hosts, and exportTo selects the clients of routes.
  fix: limit the VirtualService with exportTo, or list its namespace in the Sidecars
  signs:
  - {reason: true, check: "any VirtualService that routes another namespace's Service, and that a Sidecar omits"}
- id: policy-closes-undeclared-port
  effect: may-break
  text: >-
    Ports that declare no protocol accept only HTTP if an EnvoyFilter guards them, or if a RequestAuthentication copies claims or
    the payload into headers.
  reason: A request that is not recognized as HTTP could otherwise bypass the filter, or carry forged claim headers.
  fix: declare the protocol of each port, by appProtocol or by its name
  see: protocols.md#policies-on-undeclared-ports
  signs:
  - {code: ISM0226, kind: RequestAuthentication}
  - {code: ISM0226, kind: EnvoyFilter}
- id: sni-is-verified
  effect: may-break
  text: With sni and without subjectAltNames, the server's certificate must be valid for that name.
  reason: Otherwise any certificate of the CA would pass.
  fix: if the certificate has other names, list one in subjectAltNames
  signs:
  - {code: ISM0355}
- id: credential-without-selector
  effect: may-break
  text: A sidecar closes the connections of a rule with credentialName and without workloadSelector. Istio sends plaintext.
  reason: A demand for TLS never becomes plaintext.
  fix: route the host through a gateway, or add a workloadSelector
  see: ../tasks/ingress.md#who-uses-a-credential
  signs:
  - {code: ISM0356, level: warning, reason: true}
- id: client-certificate-at-gateway
  effect: may-break
  text: A gateway does not pass its client's certificate on in x-forwarded-client-cert.
  reason: That header holds only the identity that the last sidecar verified.
  fix: if the application needs the certificate, set a header in the gateway's route
  see: http.md#client-certificates
  signs:
  - {kind: Gateway, field: spec.servers.tls.mode, value: '^(OPTIONAL_)?MUTUAL$'}
- id: ignored-route-field
  effect: may-break
  text: Sidecars ignore an IP address as a VirtualService's host, and changes to x-envoy-* and hop-by-hop headers.
  reason: Routes belong to a service, and those headers control the proxies.
  fix: name the address in a ServiceEntry, or use another header
  signs:
  - {code: ISM0114, kind: VirtualService, level: warning, path: 'hosts|headers'}
- id: protocol-to-services
  effect: may-break
  text: useClientProtocol and proxyProtocol apply only where a DestinationRule turns mTLS off, or to external hosts.
  reason: Sidecars choose their own protocol with each other.
  fix: declare no protocol on the port, or set the TLS mode DISABLE
  signs:
  - {code: ISM0272}
- id: regex-before-prefix
  effect: may-break
  text: In an HTTPRoute, a regular expression takes precedence over a prefix. In Istio it comes last.
  reason: The Gateway API leaves the order open, and a route for / would hide every expression.
  fix: check that no prefix of the same host is meant to win
  signs:
  - {kind: HTTPRoute, field: spec.rules.matches.path.type, value: ^RegularExpression$}
- id: path-normalization
  effect: may-break
  text: Paths are always normalized.
  reason: A policy could otherwise be evaded with dot segments.
  fix: check the applications that sign or compare raw paths
  signs:
  - {kind: MeshConfig, field: pathNormalization.normalization, value: ^NONE$}
- id: entry-takes-port
  effect: may-break
  text: >-
    A TCP ServiceEntry without addresses gets the connections to its name. It takes its port at other addresses only under
    REGISTRY_ONLY, for its own namespace unless that is a root namespace.
  reason: It would otherwise capture other namespaces' traffic.
  fix: if clients dial an address, list it in addresses
  see: protocols.md#routing-by-host-and-sni
  signs:
  - {reason: true, check: "any ServiceEntry that has a TCP port and no addresses"}
- id: both-route-apis
  effect: may-break
  text: >-
    A Gateway API route for a Service replaces its VirtualService on all ports. In Istio the VirtualService keeps the other
    ports.
  reason: The two APIs order their routes differently, so they are not merged.
  fix: route the Service with one API
  signs:
  - {code: ISM0322}
- id: default-sni
  effect: may-break
  text: Without sni, TLS origination sends and verifies the destination's name. Istio takes the request's Host header.
  reason: A client must not choose the name that is verified.
  fix: set sni to a name in the server's certificate
  signs:
  - {reason: true, check: "any DestinationRule that originates TLS to a Service without sni"}
- id: tcp-route-to-http-port
  effect: may-break
  text: A tcp or tls route cannot lead to a port that declares HTTP, if its pods have sidecars.
  reason: Sidecars negotiate HTTP/2 with each other on such a port.
  fix: use an http route, or declare no protocol on the port
  signs:
  - {code: ISM0207, path: '^spec\.(tcp|tls).*(route|mirror)'}
- id: second-virtual-service
  effect: may-break
  text: >-
    Of a namespace's VirtualServices for a host, only the oldest applies. Istio uses the next one for the ports and clients for
    which the oldest has no route.
  reason: One object decides a host, and is exported with it.
  fix: merge the routes for the host into one VirtualService
  signs:
  - {code: ISM0210}
- id: routed-alias
  effect: may-break
  text: The routes of an ExternalName Service apply even if its target has routes. In Istio, the target's can take precedence.
  reason: The more specific name wins.
  fix: delete the routes that are not meant to apply
  see: protocols.md#externalname-services
  signs:
  - {reason: true, check: "any route for an alias of a routed host"}
- id: stricter-deny
  effect: depends
  text: >-
    A denied path also matches in another case or percent-encoding, or with repeated slashes, a trailing slash or
    `;parameters`. A denied host matches with a port or a trailing dot, and the header `x-a` also as `x_a`.
  reason: Servers treat those spellings alike.
  fix: if clients rely on such a spelling, exempt it in the policy
  see: authorizationpolicy.md
  signs:
  - {reason: true, check: "any DENY or CUSTOM policy that lists paths, hosts or such headers, and any ALLOW policy that excludes some"}
- id: plaintext-headers
  effect: may-break
  text: A sidecar removes x-envoy-external-address and x-envoy-original-path from requests that arrive without mTLS.
  reason: Any pod could forge them.
  fix: keep mTLS to the applications that read those headers
  signs:
  - {reason: true, check: "any DestinationRule that has the mode DISABLE for an HTTP Service with sidecars"}
- id: address-before-host
  effect: depends
  text: >-
    The address of a Service or of a ServiceEntry selects the routes, whatever the Host header says. The exception is the name
    of an ExternalName Service for it.
  reason: Sidecars load a service when its address is first used.
  fix: send requests to the address of the host that they name
  see: protocols.md#routing-by-host-and-sni
  signs:
  - {kind: Service}
- id: entry-resolves-name
  effect: depends
  text: >-
    Under REGISTRY_ONLY, a ServiceEntry with resolution NONE connects to the address that its name resolves to, and not to the
    one that the client chose.
  reason: A listed name must not open every address.
  fix: list the address in addresses
  signs:
  - {reason: true, check: "the first ServiceEntry with HTTP or TLS ports under REGISTRY_ONLY"}
- id: range-without-routes
  effect: depends
  text: >-
    Routes do not apply to the address ranges of a ServiceEntry with resolution NONE. With STATIC, a tenant's range applies only
    to its own clients.
  reason: The sidecar reads no bytes of connections to a range.
  fix: list single addresses
  see: serviceentry.md
  signs:
  - {kind: ServiceEntry, field: spec.addresses, value: /}
- id: hidden-dot-segments
  effect: depends
  text: Gateways, and sidecars with a rule on paths, deny a path such as `/a/..%2Fb` or `/a/..;/b`.
  reason: Many servers resolve such a path to one that the rule or the route does not allow.
  fix: send the value in the query, or set pathNormalization to DECODE_AND_MERGE_SLASHES
  see: http.md#hidden-dot-segments
  uncompared: the recorded calls have no such path
  signs:
  - {kind: Gateway}
  - {kind: Gateway.gateway.networking.k8s.io}
  - {kind: AuthorizationPolicy, field: spec.rules.to.operation.paths}
  - {kind: AuthorizationPolicy, field: spec.rules.to.operation.notPaths}
- id: addresses-in-policies
  effect: depends
  text: >-
    An allowing ipBlocks range admits no identity of another trust domain, unless meshClusters or trustDomainAliases has it.
    A denying 0.0.0.0/0 also matches IPv6.
  reason: Other clusters' clients arrive from a local gateway's address, and a DENY of everything must not miss one family.
  fix: allow other clusters by principal, and write 0.0.0.0/1 and 128.0.0.0/1 for IPv4 alone
  see: authorizationpolicy.md
  uncompared: the comparison has one cluster and only IPv4
  signs:
  - {kind: AuthorizationPolicy, field: spec.rules.from.source.ipBlocks}
  - {kind: AuthorizationPolicy, field: spec.rules.from.source.notIpBlocks}
  - {kind: AuthorizationPolicy, field: spec.rules.from.source.remoteIpBlocks, value: ^0\.0\.0\.0/0$}
- id: authorizer-headers
  effect: depends
  text: >-
    Proxies remove a client's header that is in an HTTP authorizer's `headersToUpstreamOnAllow`, unless the authorizer reads it.
    Istio forwards it if the authorizer does not set it.
  reason: The application takes that header for the authorizer's.
  fix: add the header to includeRequestHeadersInCheck, or name the authorizer's headers more narrowly
  see: http.md#header-spellings
  uncompared: the recorded calls have no such header
  signs:
  - {kind: AuthorizationPolicy, field: spec.action, value: ^CUSTOM$}
- id: header-spellings
  effect: depends
  text: Proxies remove a header such as `x_user` if a JWT or an authorizer sets `x-user`, and likewise `x_forwarded_client_cert`.
  reason: WSGI servers and PHP give both names to the application as one.
  fix: rename the application's own header
  see: http.md#header-spellings
  uncompared: the recorded calls have no such header
  signs:
  - {kind: RequestAuthentication, field: spec.jwtRules.outputClaimToHeaders}
  - {kind: RequestAuthentication, field: spec.jwtRules.outputPayloadToHeader}
  - {kind: AuthorizationPolicy, field: spec.action, value: ^CUSTOM$}
- id: tcp-route-gets-http
  effect: depends
  text: A tcp route on a port that declares no protocol also gets HTTP connections, unless an http route applies.
  reason: The route then needs no protocol detection.
  fix: declare the port's protocol
  signs:
  - {kind: VirtualService, field: spec.tcp}
- id: filter-without-anchor
  effect: depends
  text: An EnvoyFilter whose anchor filter is missing still runs. Istio skips it.
  reason: The filter may be a guard.
  fix: delete the filters that are not meant to run
  see: envoyfilter.md
  signs:
  - {kind: EnvoyFilter, field: spec.configPatches.match.listener.filterChain.filter.subFilter.name}
- id: identity-header
  effect: depends
  text: >-
    Applications see the trust domain CLUSTER.FEDERATION in x-forwarded-client-cert, with only the last client and no Subject.
    Principals in policies keep matching.
  reason: Each cluster has its own trust domain.
  fix: update the applications that read the header
  signs:
  - {kind: Service}
- id: headless-headers
  effect: depends
  text: >-
    At a headless Service's pod, a request to a port that declares no protocol gets no headers of the mesh, unless a policy needs
    to read it.
  reason: Neither sidecar reads the request.
  fix: declare the port's protocol, or use a Service that has a cluster IP
  signs:
  - {kind: Service, field: spec.clusterIP, value: ^None$}
- id: retries
  effect: depends
  text: >-
    By default, requests that reached no application are retried, and safe methods once after a reset. An error response, even
    gRPC unavailable, is not.
  reason: Failover must not repeat what an application may have done.
  fix: set retries in the route
  see: timeouts.md
  signs:
  - {kind: Service}
- id: gateway-limits
  effect: depends
  text: >-
    Gateways limit headers, idle streams and slow clients, and deny CONNECT. A port that requires the PROXY protocol does not
    serve sidecars. A deleted or invalid Secret leaves the last valid certificate in use.
  reason: Gateways face untrusted clients.
  fix: set defaultConfig.connectionSettings in MeshSettings
  see: http.md#gateway-limits
  uncompared: it needs slow, large or long requests
  signs:
  - {kind: Gateway}
  - {kind: Gateway.gateway.networking.k8s.io}
- id: connection-defaults
  effect: depends
  text: >-
    Timeouts, keepalives and the lifetimes of connections have other defaults, and sidecars deny CONNECT by default. Of
    connectionPool, only http.idleTimeout applies between a sidecar and its application.
  reason: A dead cluster must be noticed within seconds.
  fix: set connectionPool in a DestinationRule
  see: ../from-istio.md#changed-defaults
  uncompared: it needs faults, load or hours
  signs:
  - {kind: Service}
- id: machines
  effect: depends
  text: >-
    A WorkloadEntry needs an IP address on the pods' network. If it has a sidecar, it gets traffic only while an Isthmus
    sidecar reports it ready. A WorkloadGroup's probe timings are ignored, and exec, gRPC and HTTPS probes become TCP probes.
  reason: Machines enroll with a token, and stay until they leave or are revoked.
  fix: >-
    enroll each machine; until then, annotate its entry with isthmus.dev/proxy: istio
  see: ../tasks/machines-kubernetes.md
  uncompared: the comparison has no machines with sidecars
  signs:
  - {kind: WorkloadEntry}
  - {kind: WorkloadGroup}
- id: denied-greeting
  effect: depends
  text: A denied TCP client gets nothing from a server that speaks first. In Istio it is served until it sends a byte.
  reason: A denied client must not read.
  fix: allow the clients that only listen
  signs:
  - {kind: AuthorizationPolicy}
- id: half-moved
  effect: depends
  text: >-
    While only the server has moved, an HTTP/2 request other than gRPC reaches a port that declares no protocol as HTTP/1.1.
    While only the client has, a headless Service's pod gets x-forwarded-proto: https. Istio's sidecars also pass our
    x-isthmus-* headers on to applications.
  reason: Our sidecars send each other headers that Istio's neither set nor remove, and do not read requests to headless Services.
  fix: declare the protocol of a port that serves only HTTP/2, and move a headless Service before its clients
  uncompared: it needs both meshes in one cluster
  signs:
  - {kind: Service}
- id: auto-passthrough
  effect: depends
  text: >-
    Our gateways do not serve a server with AUTO_PASSTHROUGH. It stays with Istio's east-west gateway until Istio is removed.
  reason: East-west gateways serve only exported services.
  fix: export the services
  uncompared: it needs a second cluster
  signs:
  - {kind: Gateway, field: spec.servers.tls.mode, value: ^AUTO_PASSTHROUGH$}
- id: load-balancing
  effect: changes
  text: >-
    Load balancing is ROUND_ROBIN instead of LEAST_REQUEST, and consistentHash uses Maglev. Outlier detection and locality
    failover are always on.
  reason: Failover between clusters must work without a DestinationRule.
  fix: set trafficPolicy.loadBalancer in a DestinationRule
  uncompared: it shows only in the distribution of many requests
  signs:
  - {kind: Service}
- id: proxy-headers
  effect: changes
  text: >-
    Proxies add x-isthmus-peer for pods without a sidecar, and x-client-trace-id if they have a tracer. They set neither server
    nor x-envoy-original-host.
  reason: Metrics name the client, and traces have no gaps.
  fix: set or remove headers in a VirtualService
  see: http.md
  signs:
  - {kind: Service}
- id: gateway-headers
  effect: changes
  text: >-
    A gateway with a tracer drops an external client's traceparent. With ISTIO_MUTUAL it keeps x-forwarded-proto, and does not
    reveal the client's identity. A Host of another TLS server gets 421 instead of 404.
  reason: Clients cannot force tracing, and browsers reconnect after 421.
  fix: set gatewayKeepHeaders in MeshSettings, or headers in the route
  see: http.md#gateway-headers
  signs:
  - {kind: Gateway}
- id: cors-before-policy
  effect: changes
  text: >-
    A gateway answers a preflight before it applies policies, and adds CORS headers to denials. The preflight reaches no
    application.
  reason: A browser sends no credentials with a preflight.
  see: http.md#cors
  signs:
  - {kind: VirtualService, field: spec.http.corsPolicy}
- id: route-details
  effect: changes
  text: >-
    A delegate's headers merge with the root's. A redirect that derives its port from the scheme names that port. A destination
    with one port needs none, on any port of the host. A client's wildcard DestinationRule keeps the service's subsets.
  reason: These follow Istio's reference where its proxies do not.
  signs:
  - {kind: VirtualService}
- id: dns-capture
  effect: changes
  text: >-
    Sidecars capture DNS, so a ServiceEntry's host resolves to a virtual IP. UDP still reaches its real address, and so do
    unlisted ports under ALLOW_ANY.
  reason: Names of other clusters must resolve without a DNS server for them.
  signs:
  - {kind: ServiceEntry}
- id: http10
  effect: changes
  text: HTTP/1.0 is served instead of getting 426.
  reason: What works without a sidecar works with one.
  signs:
  - {kind: Service}
- id: blocked-response
  effect: changes
  text: >-
    Blocked HTTP gets 502 on the HTTP ports of all Services, also of those outside the Sidecar's scope, instead of a closed
    connection.
  reason: Sidecars share one list of those ports.
  signs:
  - {kind: Sidecar}
- id: telemetry
  effect: changes
  text: >-
    Metric labels can be removed but not added. Request sizes and gRPC message counts are not reported. Traces go to the control
    plane, which exports them over OTLP, also with a Zipkin provider.
  reason: Every cluster stores and exchanges the same series.
  fix: name the collector with --otlp-endpoint in controlPlane.args
  see: telemetry-api.md
  uncompared: stock Envoy lacks Istio's telemetry filters
  signs:
  - {kind: Telemetry}
  - {kind: MeshConfig, field: defaultConfig.tracing}
  - {kind: MeshConfig, field: defaultProviders.tracing}
