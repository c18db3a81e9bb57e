# Objects that together use every supported field. An example replaces the object of the same name in mesh.yaml.
#
# By default, no change that involves an example may close a connection. Exceptions are regular expressions for the losses:
# `adds` when the example is applied, and `changes` when it is reverted or one of its fields is added or removed.
# docs/reference/http.md lists the exceptions for users.

- about: HTTP routes
  kind: VirtualService
  spec:
    hosts: [web, api.example.com]
    gateways: [mesh, public]
    exportTo: ["*"]
    http:
    - name: everything
      match:
      - name: m
        uri: {prefix: /a}
        ignoreUriCase: true
        scheme: {exact: http}
        method: {exact: GET}
        authority: {regex: "web.*"}
        headers: {x-a: {exact: a}}
        withoutHeaders: {x-b: {exact: b}}
        queryParams: {q: {exact: c}}
        statPrefix: a
      - {port: 8080, gateways: [mesh], sourceNamespace: shop, sourceLabels: {app: db}}
      route:
      - destination: {host: web, subset: v1, port: {number: 8080}}
        weight: 90
        headers: &headers
          request: {set: {x-c: c}, add: {x-d: d}, remove: [x-e]}
          response: {set: {x-c: c}, add: {x-d: d}, remove: [x-e]}
      - {destination: {host: db, port: {number: 9187}}, weight: 10}
      headers: *headers
      mirror: {host: web, subset: v1, port: {number: 8080}}
      mirrorPercentage: {value: 5}
      timeout: 3s
      retries: {attempts: 2, perTryTimeout: 1s, retryOn: 5xx, retryRemoteLocalities: true, retryIgnorePreviousHosts: true, backoff: 10ms}
      rewrite: {uri: /b, authority: other}
      corsPolicy:
        allowOrigins: [{exact: "https://example.com"}]
        allowMethods: [GET]
        allowHeaders: [x-a]
        exposeHeaders: [x-c]
        maxAge: 60s
        allowCredentials: true
        unmatchedPreflights: IGNORE
      fault: {delay: {fixedDelay: 1s, percentage: {value: 1}}, abort: {httpStatus: 503, percentage: {value: 1}}}
    - match: [{uri: {prefix: /old}}]
      route: [{destination: {host: web}}]
      mirror: {host: web}
      mirrorPercent: 5
      rewrite: {uriRegexRewrite: {match: old, rewrite: new}}
      corsPolicy: {allowOrigin: ["https://example.com"]}
      fault: {delay: {fixedDelay: 1s, percent: 1}, abort: {grpcStatus: UNAVAILABLE}}
    - match: [{uri: {prefix: /copy}}]
      route: [{destination: {host: web}}]
      mirrors: [{destination: {host: web, subset: v1, port: {number: 8080}}, percentage: {value: 5}}]
    - {match: [{uri: {prefix: /r1}}], redirect: {uri: /, authority: example.com, port: 8443, scheme: https, redirectCode: 308}}
    - {match: [{uri: {prefix: /r2}}], redirect: {prefixRewrite: /r3, derivePort: FROM_REQUEST_PORT}}
    - {match: [{uri: {prefix: /d1}}], directResponse: {status: 200, body: {string: ok}}}
    - {match: [{uri: {prefix: /d2}}], directResponse: {status: 200, body: {bytes: b2s=}}}
    - {match: [{uri: {prefix: /team}}], delegate: {name: delegate, namespace: shop}}

- about: an HTTP route changes how long the client's sidecar waits to detect HTTP
  kind: VirtualService
  spec: {hosts: [misc], http: [{route: [{destination: {host: misc}}]}]}

- about: TCP routes
  changes: &db outbound TCP connections to db.shop.svc.cluster.local:5432
  kind: VirtualService
  spec:
    hosts: [db]
    tcp:
    - match: [{port: 5432, sourceSubnet: 10.0.0.0/8, destinationSubnets: [0.0.0.0/0], gateways: [mesh], sourceNamespace: shop, sourceLabels: {app: web}}]
      route: &shift
      - {destination: {host: db, subset: v1, port: {number: 5432}}, weight: 90}
      - {destination: {host: db, subset: v2, port: {number: 5432}}, weight: 10}

- about: the first TLS route of a port adds the TLS inspector
  adds: *db
  changes: *db
  kind: VirtualService
  spec:
    hosts: [db]
    tls:
    - match: [{sniHosts: [db.shop.svc.cluster.local], port: 5432, destinationSubnets: [0.0.0.0/0], gateways: [mesh], sourceNamespace: shop, sourceLabels: {app: web}}]
      route: *shift

- about: a gateway's TLS route for another host
  changes: gateway TCP connections to a.tls.example.com on port 443
  kind: VirtualService
  spec:
    hosts: [a.tls.example.com]
    gateways: [public]
    tls: [{match: [{sniHosts: [a.tls.example.com]}], route: *shift}]

- about: the scope of a DestinationRule
  kind: DestinationRule
  name: web
  spec: {host: web, exportTo: [.], workloadSelector: {matchLabels: {app: db}}, subsets: [{name: v2, labels: {version: v2}}]}

# The test repeats each `policy` for an HTTP and a TCP port, at every place where a DestinationRule may have it.
- about: connection pools
  policy:
    connectionPool:
      tcp: {maxConnections: 9, connectTimeout: 3s, tcpKeepalive: {probes: 3, time: 30s, interval: 10s}}
      http:
        http1MaxPendingRequests: 9
        http2MaxRequests: 9
        maxRequestsPerConnection: 9
        maxConcurrentStreams: 9
        maxRetries: 9
        idleTimeout: 30s
        http2KeepAlive: {interval: 20s, timeout: 10s}
        h2UpgradePolicy: UPGRADE
        useClientProtocol: true
    outlierDetection:
      consecutive5xxErrors: 3
      consecutiveGatewayErrors: 2
      outlierDetectionHttpErrorCodes: [500]
      consecutiveLocalOriginFailures: 3
      splitExternalLocalOriginErrors: true
      interval: 5s
      baseEjectionTime: 5s
      maxEjectionPercent: 50
      minHealthPercent: 10
    loadBalancer:
      simple: ROUND_ROBIN
      warmup: {duration: 10s, minimumPercent: 10, aggression: 1}
      localityLbSetting: {enabled: true, failover: [{from: eu, to: us}]}
- about: deprecated fields and distribution
  policy:
    outlierDetection: {consecutiveErrors: 3}
    loadBalancer: {warmupDurationSecs: 10s, localityLbSetting: {distribute: [{from: eu/*, to: {eu/*: 100}}]}}
- about: hashing by header
  policy:
    loadBalancer: {consistentHash: {httpHeaderName: x-user, ringHash: {minimumRingSize: 1024}}, localityLbSetting: {failoverPriority: [topology.kubernetes.io/region]}}
- about: hashing by cookie
  policy:
    loadBalancer: {consistentHash: {httpCookie: {name: c, path: /, ttl: 1s, attributes: [{name: SameSite, value: Lax}]}, maglev: {tableSize: 251}}}
- about: hashing by query
  policy:
    loadBalancer: {consistentHash: {httpQueryParameterName: user, minimumRingSize: 1024}}
- about: TLS origination with files
  policy:
    tls: {mode: MUTUAL, sni: example.com, subjectAltNames: [example.com], caCertificates: /etc/certs/ca.pem, clientCertificate: /etc/certs/c.pem, privateKey: /etc/certs/k.pem}
- about: TLS origination with a secret
  policy:
    tls: {mode: SIMPLE, credentialName: cert, insecureSkipVerify: true}
- about: retry budget and PROXY protocol
  policy:
    retryBudget: {percent: 20, minRetryConcurrency: 3, budgetInterval: 10s}
    proxyProtocol: {version: V2}
- about: settings of the TCP proxy
  changes: &settings (outbound|gateway) TCP connections to (db.shop.svc.cluster.local:5432|db.tls.example.com on port 443|port 5432)
  policy:
    connectionPool: {tcp: {idleTimeout: 60s, maxConnectionDuration: 600s}}
    loadBalancer: {consistentHash: {useSourceIp: true}}
- about: a tunnel
  changes: *settings
  policy:
    tunnel: {protocol: CONNECT, targetHost: example.com, targetPort: 443}

- about: another TLS server on a gateway's port
  changes: gateway WebSockets and HTTP streams to (new|two).example.org on port 443
  kind: Gateway
  spec:
    selector: {istio: ingressgateway}
    servers:
    - name: new
      port: {number: 443, name: https, protocol: HTTPS}
      hosts: [new.example.org]
      tls:
        mode: MUTUAL
        credentialName: cert
        caCertCredentialName: cert
        subjectAltNames: [client.example.org]
        verifyCertificateSpki: [AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=]
        verifyCertificateHash: [aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa]
        minProtocolVersion: TLSV1_2
        maxProtocolVersion: TLSV1_3
        cipherSuites: [ECDHE-ECDSA-AES128-GCM-SHA256]
    - {port: {number: 443, name: two, protocol: HTTPS}, hosts: [two.example.org], tls: {mode: SIMPLE, credentialNames: [cert]}}
- about: more plaintext servers on a gateway's port
  kind: Gateway
  spec:
    selector: {istio: ingressgateway}
    servers:
    - {port: {number: 80, name: http, protocol: HTTP}, hosts: [new.example.org], tls: {httpsRedirect: true}}
    - {port: {number: 80, name: grpc-web, protocol: GRPC-WEB}, hosts: [api.example.com]}
- about: another port of a gateway
  changes: gateway WebSockets and HTTP streams to port 81
  kind: Gateway
  spec: {selector: {istio: ingressgateway}, servers: [{port: {number: 81, name: http, protocol: HTTP}, bind: 10.0.0.4, hosts: ["*"]}]}
- about: a server in front of the others in a Gateway
  changes: gateway .* to (first.example.org on port 443)
  keep: true
  kind: Gateway
  name: public
  spec:
    selector: {istio: ingressgateway}
    servers:
    - {port: {number: 443, name: first, protocol: HTTPS}, hosts: [first.example.org], tls: {mode: SIMPLE, credentialName: cert}}
    - {port: {number: 80, name: http, protocol: HTTP}, hosts: ["*.example.com"]}
    - {port: {number: 443, name: https, protocol: HTTPS}, hosts: [chat.example.com, api.example.com], tls: {mode: SIMPLE, credentialName: cert}}
    - {port: {number: 443, name: tls, protocol: TLS}, hosts: ["*.tls.example.com"], tls: {mode: PASSTHROUGH}}
    - {port: {number: 5432, name: tcp, protocol: TCP}, hosts: ["*"]}

- about: an external service
  changes: outbound .* to external.example.org:8[01]
  kind: ServiceEntry
  spec:
    hosts: [external.example.org]
    addresses: [192.0.2.1, 198.51.100.0/24]
    ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8080}, {number: 81, name: tcp, protocol: TCP}]
    location: MESH_EXTERNAL
    resolution: STATIC
    endpoints: [{address: 192.0.2.2, ports: {http: 8081}, labels: {a: b}, locality: eu/a, weight: 2, network: east, serviceAccount: a}]
    subjectAltNames: [external.example.org]
    exportTo: [.]
- about: a ServiceEntry for a port that a workload already serves changes the port's metric labels
  adds: inbound (plaintext )?WebSockets and HTTP streams to port 8080
  changes: outbound .* to external.example.org:80|inbound .*
  kind: ServiceEntry
  spec: {hosts: [external.example.org], ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8080}], resolution: STATIC, workloadSelector: {labels: {app: web}}}

- about: a Sidecar that hides nothing
  changes: outbound .*
  kind: Sidecar
  spec:
    workloadSelector: {labels: {app: web}}
    egress:
    - {hosts: [./*], port: {number: 8080, protocol: HTTP, name: http, targetPort: 8080}, bind: 0.0.0.0, captureMode: DEFAULT}
    - {hosts: ["*/*"]}
    ingress: [{port: {number: 8080, protocol: HTTP, name: http}, defaultEndpoint: "127.0.0.1:8081"}]
  keep: true
- about: REGISTRY_ONLY denies unknown destinations
  adds: &unknown outbound TCP connections to addresses outside the mesh
  changes: *unknown
  kind: Sidecar
  spec: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}

- about: a policy for an HTTP workload, which also covers the ports without a Service under PERMISSIVE
  adds: &other inbound plaintext TCP connections to ports without a Service
  changes: &inspected inbound (plaintext )?(TCP connections|WebSockets and HTTP streams) to (port 7000.*|ports without a Service)
  kind: AuthorizationPolicy
  keep: true
  spec:
    selector: {matchLabels: {app: web}}
    rules: &rules
    - from:
      - source: {principals: [cluster.local/ns/shop/sa/a], notPrincipals: [cluster.local/ns/shop/sa/b], namespaces: [shop], notNamespaces: [other]}
      - source: {requestPrincipals: [a/b], notRequestPrincipals: [a/c], serviceAccounts: [shop/a], notServiceAccounts: [shop/b]}
      - source: {trustDomains: [a.example], notTrustDomains: [b.example], ipBlocks: [10.0.0.0/8], notIpBlocks: [10.1.0.0/16]}
      - source: {remoteIpBlocks: [10.0.0.0/8], notRemoteIpBlocks: [10.1.0.0/16]}
      to:
      - operation: {hosts: [a], notHosts: [b], ports: ["80", "8080", "9187"], notPorts: ["81"], methods: [GET], notMethods: [PUT], paths: [/a], notPaths: [/b]}
      when: [{key: "request.headers[x-a]", values: [a], notValues: [b]}]
- about: a mesh-wide DENY for HTTP ports
  adds: *other
  changes: *inspected
  kind: AuthorizationPolicy
  namespace: isthmus-system
  keep: true
  spec: {action: DENY, rules: *rules}
- about: a mesh-wide CUSTOM policy for HTTP ports
  adds: *other
  changes: *inspected
  kind: AuthorizationPolicy
  namespace: isthmus-system
  keep: true
  spec: {action: CUSTOM, provider: {name: authz}, rules: [{to: [{operation: {ports: ["80", "8080", "9187"]}}]}]}
- about: a policy for a TCP port ends the connections that it may deny
  adds: &policy inbound (plaintext )?TCP connections to (port 5432.*|ports without a Service)
  changes: *policy
  kind: AuthorizationPolicy
  keep: true
  spec: {action: DENY, rules: [{from: [{source: {namespaces: [other]}}], to: [{operation: {ports: ["5432"]}}]}]}
- about: AUDIT
  changes: &tcp inbound (plaintext )?TCP connections to .*
  kind: AuthorizationPolicy
  keep: true
  spec: {action: AUDIT, rules: [{}]}
- about: AUDIT at a gateway
  kind: AuthorizationPolicy
  namespace: isthmus-system
  keep: true
  spec: {selector: {matchLabels: {istio: ingressgateway}}, action: AUDIT, rules: [{to: [{operation: {ports: ["80"]}}]}]}
- about: a dry run
  changes: *tcp
  kind: AuthorizationPolicy
  annotations: {istio.io/dry-run: "true"}
  spec: {rules: [{from: [{source: {namespaces: [other]}}]}]}
- about: a policy for a waypoint
  kind: AuthorizationPolicy
  keep: true
  spec: {targetRef: &target {group: "", kind: Service, name: web, namespace: shop}, action: AUDIT, rules: [{}]}
- {about: a policy for waypoints, kind: AuthorizationPolicy, keep: true, spec: {targetRefs: [*target], action: AUDIT, rules: [{}]}}

- about: mTLS modes of a workload with declared ports
  adds: inbound plaintext TCP connections to port 5432
  changes: inbound plaintext .*
  kind: PeerAuthentication
  spec: {selector: {matchLabels: {app: db}}, mtls: {mode: PERMISSIVE}, portLevelMtls: {5432: {mode: STRICT}}}
  keep: true
- about: STRICT denies plaintext
  adds: inbound plaintext .*
  kind: PeerAuthentication
  spec: {selector: {matchLabels: {app: db}}, mtls: {mode: STRICT}}
  keep: true

- about: JWT verification
  changes: *inspected
  kind: RequestAuthentication
  spec:
    selector: {matchLabels: {app: web}}
    jwtRules:
    - issuer: a
      audiences: [shop]
      jwksUri: https://login.example.com/jwks.json
      timeout: 3s
      fromHeaders: [{name: x-token, prefix: "Token "}]
      fromParams: [token]
      fromCookies: [token]
      forwardOriginalToken: true
      presence: OPTIONAL
      outputPayloadToHeader: x-payload
      outputClaimToHeaders: [{header: x-user, claim: sub}]
      spaceDelimitedClaims: [roles]
    - {issuer: b, jwks: '{"keys":[{"kty":"EC","crv":"P-256","x":"axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpY","y":"T-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU"}]}'}
- about: JWT verification at a gateway
  kind: RequestAuthentication
  namespace: isthmus-system
  keep: true
  spec: {selector: {matchLabels: {istio: ingressgateway}}, jwtRules: [&issuer {issuer: a, jwksUri: "https://login.example.com/jwks.json"}]}
- {about: JWT verification at a waypoint, kind: RequestAuthentication, keep: true, annotations: &waived {isthmus.dev/waive-guard: "true"}, spec: {targetRef: *target, jwtRules: [*issuer]}}
- {about: JWT verification at waypoints, kind: RequestAuthentication, keep: true, annotations: *waived, spec: {targetRefs: [*target], jwtRules: [*issuer]}}

- about: rate limits
  adds: *inspected
  changes: *inspected
  kind: RateLimit
  spec:
    selector: {matchLabels: {app: misc}}
    limits:
    - requests: 10
      unit: MINUTE
      match: {methods: [GET], paths: [/a], headers: {x-a: a}}
      per: [{header: x-user}, {claim: sub}, {peerCluster: true}]
    shared: {server: "web.shop.svc.cluster.local:9090", timeout: 100ms, onFailure: allow}

- about: filters at a gateway
  kind: EnvoyFilter
  namespace: isthmus-system
  keep: true
  spec:
    workloadSelector: {labels: {istio: ingressgateway}}
    priority: 1
    configPatches:
    - applyTo: HTTP_FILTER
      match:
        context: GATEWAY
        listener:
          portNumber: 443
          name: 0.0.0.0_443
          listenerFilter: a
          filterChain:
            destinationPort: 443
            sni: chat.example.com
            filter: {name: envoy.filters.network.http_connection_manager, subFilter: {name: envoy.filters.http.router}}
      patch: &login
        operation: ADD
        filterClass: AUTHN
        value:
          name: login
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
            grpc_service: {envoy_grpc: {cluster_name: "outbound|9090||web.shop.svc.cluster.local"}}
    - applyTo: HTTP_ROUTE
      match:
        routeConfiguration:
          portNumber: 443
          portName: https
          gateway: shop/public
          name: https.443.https.public.shop
          vhost: {name: "chat.example.com:443", domainName: chat.example.com, route: {name: a, action: ROUTE}}
      patch: {operation: MERGE, value: {response_headers_to_remove: [x-a]}}
    - applyTo: CLUSTER
      match: {context: GATEWAY, cluster: {service: web}}
      patch: {operation: MERGE, value: {}}
- about: a filter at a sidecar
  adds: *inspected
  changes: *inspected
  kind: EnvoyFilter
  keep: true
  spec:
    workloadSelector: {labels: {app: misc}}
    configPatches: [{applyTo: HTTP_FILTER, match: {context: SIDECAR_INBOUND}, patch: *login}]
- about: settings of a gateway's listeners
  adds: gateway .*
  changes: gateway .*
  kind: EnvoyFilter
  spec:
    targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: api, namespace: shop}]
    configPatches:
    - applyTo: LISTENER
      match: {context: GATEWAY}
      patch: {operation: MERGE, value: {per_connection_buffer_limit_bytes: 65536}}

- about: telemetry
  kind: Telemetry
  spec:
    selector: {matchLabels: {app: db}}
    tracing:
    - {randomSamplingPercentage: 10}
    - match: {mode: CLIENT}
      providers: [{name: isthmus}]
      disableSpanReporting: true
      customTags: {a: {literal: {value: a}}, b: {environment: {name: B, defaultValue: b}}}
    metrics:
    - providers: [{name: prometheus}]
      overrides: [{match: {metric: REQUEST_COUNT, mode: CLIENT}, disabled: true, tagOverrides: {response_code: {operation: REMOVE}, host: {value: request.host}}}]
    accessLogging: [{match: {mode: SERVER}, providers: [{name: envoy}], disabled: false, filter: {expression: response.code >= 500}}]
- about: the last Telemetry with tracing
  adds: &traced .*HTTP streams.*
  changes: *traced
  kind: Telemetry
  name: tracer
  namespace: isthmus-system
  spec: {accessLogging: [{}]}
- {about: telemetry at a waypoint, kind: Telemetry, spec: {targetRef: *target}}
- {about: telemetry at waypoints, kind: Telemetry, spec: {targetRefs: [*target]}}

- about: an export leaves local clients alone
  adds: &exported inbound TCP connections to port 5432 by its clusterset name
  changes: *exported
  kind: ServiceExport
  name: db
  annotations: {isthmus.dev/export-to: west}
  spec: {exportedLabels: {team: a}, exportedAnnotations: {note: b}}

- about: providers and defaults
  kind: MeshSettings
  spec:
    accessLogFile: /dev/stdout
    accessLogEncoding: TEXT
    accessLogFormat: "%RESPONSE_CODE%\n"
    defaultProviders: {accessLogging: [file], metrics: [prometheus], tracing: [traces]}
    rootNamespace: isthmus-system
    trustDomainAliases: [old.example]
    defaultServiceExportTo: ["*"]
    defaultVirtualServiceExportTo: ["*"]
    defaultDestinationRuleExportTo: ["*"]
    extensionProviders:
    - {name: file, envoyFileAccessLog: {path: /dev/stdout, logFormat: {text: "%RESPONSE_CODE%\n"}, omitEmptyValues: true}}
    - {name: json, envoyFileAccessLog: {logFormat: {labels: {code: "%RESPONSE_CODE%"}}}}
    - {name: otel, envoyOtelAls: {logName: a, logFormat: {text: "%RESPONSE_CODE%", labels: {code: "%RESPONSE_CODE%"}}}}
    - {name: traces, opentelemetry: {}}
    - {name: metrics, prometheus: {}}
    - name: authz
      envoyExtAuthzGrpc: &authz
        service: web.shop.svc.cluster.local
        port: 9090
        timeout: 1s
        failOpen: true
        clearRouteCache: true
        statusOnError: "503"
        includeRequestBodyInCheck: {maxRequestBytes: 100, allowPartialMessage: true, packAsBytes: true}
    - name: login
      envoyExtAuthzHttp:
        <<: *authz
        pathPrefix: /check
        includeHeadersInCheck: [x-a]
        includeRequestHeadersInCheck: [x-b]
        includeAdditionalHeadersInCheck: {x-c: c}
        headersToUpstreamOnAllow: [x-d]
        headersToDownstreamOnDeny: [x-e]
        headersToDownstreamOnAllow: [x-f]
- about: the mesh's failover region and failure detection profile
  kind: MeshSettings
  annotations: {isthmus.dev/failure-detection: Fast}
  spec: {localityLbSetting: {enabled: true, failover: [{from: eu, to: us}]}}
- about: the mesh's distribution over localities
  kind: MeshSettings
  spec: {localityLbSetting: {distribute: [{from: "*", to: {"*": 100}}]}}
- about: the mesh's choice of clusters
  kind: MeshSettings
  spec: {boundary: [cluster/east], global: true, failoverThreshold: 70, spillOnLoad: true, failureDetection: Fast, unreachableExporters: Serve}
- about: the owners of an unused host
  kind: MeshSettings
  spec: {hostOwners: {reserved.test: [shop]}}
- about: trust in Istio's sidecars
  kind: MeshSettings
  # The outbound port declares no protocol.
  adds: outbound TCP connections to misc.shop.svc.cluster.local:7000
  changes: outbound TCP connections to misc.shop.svc.cluster.local:7000|inbound TCP connections to port (5432|7000) from Istio's proxies|(outbound|gateway) TCP connections to Istio's gateway in (west|north)
  spec:
    meshClusters: [east, west]
    istioGateways: {east: ["192.0.2.1:15443"], west: ["192.0.2.2:15443"], north: ["gateway.invalid:15443"]}
    trustIstio:
      cluster.local:
      - |
        -----BEGIN CERTIFICATE-----
        MIIBlzCCAT2gAwIBAgIUfvVq2TVeVFEsdG+m3YN0GDdDGQowCgYIKoZIzj0EAwIw
        GDEWMBQGA1UECgwNY2x1c3Rlci5sb2NhbDAgFw0yNjEyMzEyMzE5MDRaGA8yMTI2
        MTIwNzIzMTkwNFowGDEWMBQGA1UECgwNY2x1c3Rlci5sb2NhbDBZMBMGByqGSM49
        AgEGCCqGSM49AwEHA0IABJmHy82sDwA+iTJP++OQIIU9wHnqinvplXsryV7wM+Q2
        ppQ2xe9pXD72fuX/8RtwMHIEd9s/f97MhazcbYXsFLyjYzBhMB0GA1UdDgQWBBTx
        4Pu56uSBaIWoVYVT9JDk1wiLUjAfBgNVHSMEGDAWgBTx4Pu56uSBaIWoVYVT9JDk
        1wiLUjAPBgNVHRMBAf8EBTADAQH/MA4GA1UdDwEB/wQEAwICBDAKBggqhkjOPQQD
        AgNIADBFAiB8YIucqo9pBnDNwyFW18vXXjZwJisEmJOf94lh+CLaCgIhANu3aYPt
        338eDd47ONsRD5YR90eF/orJRM7BMil5MgaZ
        -----END CERTIFICATE-----
- about: boundaries of the mesh
  kind: MeshSettings
  annotations: {isthmus.dev/boundary: cluster/east}
  spec: {serviceSettings: [{settings: {clusterLocal: true}, hosts: ["*"]}]}
- about: defaults from Istio's MeshConfig
  kind: MeshSettings
  spec:
    trustDomain: corp.example
    requireGuards: true
    strictGuards: true
    routeByHost: true
    luaNamespaces: [shop]
    gatewayNamespaces: [istio-system, edge]
    tcpKeepalive: {time: 10s, interval: 5s, probes: 3}
    defaultConfig: {tracing: {sampling: 5, customTags: {a: {literal: {value: b}}, c: {environment: {name: D, defaultValue: e}}}}}
- about: the mesh's order of localities
  kind: MeshSettings
  spec: {localityLbSetting: {failoverPriority: [topology.kubernetes.io/region]}}
- about: REGISTRY_ONLY for the mesh
  adds: *unknown
  changes: *unknown
  kind: MeshSettings
  spec: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
- about: settings of the gateways' listeners
  adds: gateway .*
  changes: gateway .*
  kind: MeshSettings
  spec:
    gatewayMaxHeaders: 200
    gatewayMaxHeadersKb: 32
    gatewayKeepHeaders: [x-request-id]
    defaultConfig:
      gatewayTopology: {numTrustedProxies: 1, forwardClientCertDetails: SANITIZE, proxyProtocol: {}}
      connectionSettings:
        profile: EDGE
        listenerPerConnectionBufferLimitBytes: 65536
        httpIdleTimeout: 60s
        httpMaxConnectionDuration: 60s
        httpDrainTimeout: 6s
        httpRequestTimeout: 60s
        httpRequestHeadersTimeout: 60s
        httpStreamIdleTimeout: 60s
        httpMaxStreamDuration: 60s
        httpMaxConcurrentStreams: 10
        http2InitialStreamWindowSize: 131072
        http2InitialConnectionWindowSize: 131072
        httpHeadersWithUnderscoresAction: HEADERS_WITH_UNDERSCORES_REJECT_REQUEST
        httpMergeSlashes: true
        httpPathWithEscapedSlashesAction: REJECT_REQUEST
- about: settings of every listener
  adds: .*
  changes: .*
  kind: MeshSettings
  spec: {protocolDetectionTimeout: 1s, pathNormalization: {normalization: MERGE_SLASHES}, defaultConfig: {proxyHeaders: {preserveHttp1HeaderCase: true}}}
- about: Isthmus's own settings of every listener
  adds: .*
  changes: .*
  kind: MeshSettings
  spec: {lean: true, envoyCodeStats: true, protocolDetection: disabled, loadHosts: All, trustEdge: true}
- about: B3 headers
  adds: .*
  changes: .*
  kind: MeshSettings
  spec: {extensionProviders: [{name: zipkin, zipkin: {}}], defaultConfig: {tracing: {zipkin: {}}}}

- about: lean proxies
  adds: .*
  changes: .*
  kind: MeshSettings
  annotations: {isthmus.dev/lean: "true"}
  spec: {enableTracing: false}

- about: an HTTPRoute
  kind: HTTPRoute
  spec:
    parentRefs: &parents
    - {group: "", kind: Service, name: web, namespace: shop, port: 8080}
    - {name: api, sectionName: http}
    hostnames: [api.example.org]
    rules:
    - name: everything
      matches:
      - path: {type: Exact, value: /a}
        method: GET
        headers: &apiHeaders [{type: RegularExpression, name: x-a, value: a.}]
        queryParams: *apiHeaders
      timeouts: {request: 5s, backendRequest: 1s}
      retry: {attempts: 2, codes: [503], backoff: 10ms}
      sessionPersistence: {sessionName: cart}
      filters:
      - &modifyRequest {type: RequestHeaderModifier, requestHeaderModifier: &modify {set: [{name: x-a, value: a}], add: [{name: x-b, value: b}], remove: [x-c]}}
      - &modifyResponse {type: ResponseHeaderModifier, responseHeaderModifier: *modify}
      - &mirrorPercent {type: RequestMirror, requestMirror: {backendRef: {group: "", kind: Service, name: db, namespace: shop, port: 9187}, percent: 5}}
      - &mirrorFraction {type: RequestMirror, requestMirror: {backendRef: {name: db, port: 9187}, fraction: {numerator: 1, denominator: 3}}}
      - {type: URLRewrite, urlRewrite: {hostname: a.example.org, path: &fullPath {type: ReplaceFullPath, replaceFullPath: /b}}}
      - {type: CORS, cors: {allowOrigins: ["https://a.example.org"], allowMethods: [PUT], allowHeaders: [x-a], exposeHeaders: [x-b], allowCredentials: true, maxAge: 9}}
      backendRefs:
      - {group: "", kind: Service, name: web, namespace: shop, port: 8080, weight: 9, filters: [*modifyRequest, *modifyResponse, {type: URLRewrite, urlRewrite: {hostname: b.example.org}}]}
    - filters: [{type: URLRewrite, urlRewrite: {path: &prefix {type: ReplacePrefixMatch, replacePrefixMatch: /b}}}]
    - filters: [{type: RequestRedirect, requestRedirect: {scheme: https, hostname: a.example.org, port: 81, statusCode: 308, path: *fullPath}}]
    - filters: [{type: RequestRedirect, requestRedirect: {path: *prefix}}]
    - &extended
      filters: &extension [{type: ExtensionRef, extensionRef: {group: example.org, kind: Login, name: a}}]
      backendRefs: [{name: web, port: 8080, filters: *extension}]
- about: a GRPCRoute
  kind: GRPCRoute
  spec:
    parentRefs: *parents
    hostnames: [api.example.org]
    rules:
    - name: everything
      matches: [{method: {type: Exact, service: a.B, method: Get}, headers: *apiHeaders}]
      sessionPersistence: {sessionName: cart}
      filters: [*modifyRequest, *modifyResponse, *mirrorPercent, *mirrorFraction]
      backendRefs: [{group: "", kind: Service, name: web, namespace: shop, port: 9090, weight: 9, filters: [*modifyRequest, *modifyResponse]}]
    - *extended
- about: a TLSRoute
  changes: gateway TCP connections to db.example.org on port 8443
  kind: TLSRoute
  spec:
    parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: api, namespace: shop, sectionName: tls, port: 8443}]
    hostnames: [db.example.org]
    rules: [{name: db, backendRefs: [{group: "", kind: Service, name: db, namespace: shop, port: 5432, weight: 2}]}]
- about: a TCPRoute
  changes: gateway TCP connections to .*port 8444
  kind: TCPRoute
  spec:
    parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: api, namespace: shop, sectionName: tcp, port: 8444}]
    rules: [{name: db, backendRefs: [{group: "", kind: Service, name: db, namespace: shop, port: 5432, weight: 2}]}]
- about: a Gateway API Gateway
  changes: gateway WebSockets and HTTP streams to (a.example.org on )?port 9443
  kind: Gateway.gateway.networking.k8s.io
  spec:
    gatewayClassName: isthmus
    addresses: [{type: IPAddress, value: 192.0.2.7}]
    infrastructure: {labels: {a: b}, annotations: {a: b}}
    allowedListeners: {namespaces: {from: Selector, selector: {matchLabels: {a: b}, matchExpressions: [{key: c, operator: In, values: [d]}]}}}
    listeners: &listeners
    - name: https
      hostname: a.example.org
      port: 9443
      protocol: HTTPS
      tls: {mode: Terminate, certificateRefs: [{group: "", kind: Secret, name: cert, namespace: isthmus-system}], options: {example.com/a: b}}
      allowedRoutes:
        kinds: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]
        namespaces: {from: Selector, selector: {matchLabels: {a: b}, matchExpressions: [{key: c, operator: In, values: [d]}]}}
- about: a ListenerSet
  changes: gateway WebSockets and HTTP streams to (a.example.org on )?port 9443
  kind: ListenerSet
  spec:
    parentRef: {group: gateway.networking.k8s.io, kind: Gateway, name: api, namespace: shop}
    listeners: *listeners
- about: a Gateway with parameters, which is not accepted
  changes: gateway WebSockets and HTTP streams to port 9080
  kind: Gateway.gateway.networking.k8s.io
  spec:
    gatewayClassName: isthmus
    infrastructure: {parametersRef: {group: "", kind: ConfigMap, name: a}}
    listeners: [{name: http, port: 9080, protocol: HTTP}]
- about: a ReferenceGrant
  kind: ReferenceGrant
  spec:
    from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: other}]
    to: [{group: "", kind: Service, name: web}]
- about: a BackendTLSPolicy
  kind: BackendTLSPolicy
  spec:
    targetRefs: [{group: "", kind: Service, name: web, sectionName: http}]
    options: {example.com/a: b}
    validation:
      hostname: web.example.org
      subjectAltNames: [{type: Hostname, hostname: a.example.org}, {type: URI, uri: "spiffe://example.org/web"}]
      caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]
- about: a BackendTLSPolicy with the system CAs
  kind: BackendTLSPolicy
  spec:
    targetRefs: [{group: "", kind: Service, name: web}]
    validation: {hostname: web.example.org, wellKnownCACertificates: System}
