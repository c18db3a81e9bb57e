# The CRDs of Isthmus's own kinds. Generated: go test ./config -run TestReference -update
# The schemas give only types and descriptions. They preserve unknown fields and nulls, so that the API server prunes nothing:
# the control plane also accepts snake_case names, and must see a misspelt field to report it. It validates the values too.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshsettings.isthmus.dev
spec:
  group: isthmus.dev
  scope: Namespaced
  names: {kind: MeshSettings, listKind: MeshSettingsList, plural: meshsettings, singular: meshsettings, shortNames: [ms], categories: [isthmus]}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        description: "Mesh-wide settings of this cluster: the supported fields of Istio's MeshConfig, and Isthmus's own. Must be named default and be in namespace isthmus-system."
        type: object
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
          spec:
            description: "Mesh-wide settings of this cluster: the supported fields of Istio's MeshConfig, and Isthmus's own. Must be named default and be in namespace isthmus-system."
            x-kubernetes-preserve-unknown-fields: true
            type: object
            properties:
              accessLogEncoding:
                description: "The encoding of access logs. Values: `TEXT`, `JSON`. Applies to `accessLogFile` and to the provider `envoy`. Default: TEXT."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: string
              accessLogFile:
                description: "Enables access logs for all workloads that no Telemetry configures. `/dev/stdout` is the proxy's output."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: string
              accessLogFormat:
                description: "The format of access log entries. An unsupported operator gets a warning and is logged as `-`; `START_TIME` ignores a custom format. These Envoy command operators are supported: ACCESS_LOG_TYPE, BYTES_RECEIVED, BYTES_SENT, CONNECTION_TERMINATION_DETAILS, DOWNSTREAM_LOCAL_ADDRESS, DOWNSTREAM_PEER_URI_SAN, DOWNSTREAM_REMOTE_ADDRESS, DURATION, GRPC_STATUS_NUMBER, PROTOCOL, REQ(:AUTHORITY), REQ(:METHOD), REQ(:PATH), REQ(USER-AGENT), REQ(X-ENVOY-ORIGINAL-PATH), REQ(X-FORWARDED-FOR), REQ(X-REQUEST-ID), REQUESTED_SERVER_NAME, RESP(X-ENVOY-UPSTREAM-SERVICE-TIME), RESPONSE_CODE, RESPONSE_CODE_DETAILS, RESPONSE_FLAGS, ROUTE_NAME, START_TIME, TRACE_ID, UPSTREAM_CLUSTER, UPSTREAM_CLUSTER_RAW, UPSTREAM_HOST, UPSTREAM_LOCAL_ADDRESS, UPSTREAM_TRANSPORT_FAILURE_REASON. Default: Istio's."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: string
              boundary:
                description: "The only places that traffic may go to, as `cluster/NAME` and `region/NAME`. Default: none."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              defaultConfig:
                description: "Settings of this cluster's proxies."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                properties:
                  connectionSettings:
                    description: "Timeouts and limits for the clients of ingress and egress gateways."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: object
                    properties:
                      http2InitialConnectionWindowSize:
                        description: "The flow-control window of a connection, in bytes. Below twice the sum of the streams' windows, stalled uploads can delay a connection's other requests. Default: 2 GiB."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      http2InitialStreamWindowSize:
                        description: "The flow-control window of a stream, in bytes. From 8 MiB, gateways also use the sidecars' larger window for responses. Default: 64 KiB."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      httpDrainTimeout:
                        description: "How long a closing HTTP/2 connection accepts new requests. Default: 5s."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                      httpHeadersWithUnderscoresAction:
                        description: "What happens to a header with an underscore in its name. Values: `HEADERS_WITH_UNDERSCORES_UNSPECIFIED`, `HEADERS_WITH_UNDERSCORES_ALLOW`, `HEADERS_WITH_UNDERSCORES_REJECT_REQUEST`, `HEADERS_WITH_UNDERSCORES_DROP_HEADER`. Default: HEADERS_WITH_UNDERSCORES_ALLOW."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                      httpIdleTimeout:
                        description: "How long a connection without requests stays open. `0s` disables this timeout and the others in `connectionSettings`. The maximum for each is 24h. Default: 1h."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                      httpMaxConcurrentStreams:
                        description: "Limits the concurrent requests of an HTTP/2 connection. Also applies to HTTP/3, as do the window sizes. Default: 100."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      httpMaxConnectionDuration:
                        description: "The maximum age of a connection. Default: none."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                      httpMaxStreamDuration:
                        description: "Limits the total time of a request and its response. Takes precedence over a route's longer `timeout`. Default: none."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                      httpMergeSlashes:
                        description: "Merges adjacent slashes in a path. Default: follows `pathNormalization`."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: boolean
                      httpPathWithEscapedSlashesAction:
                        description: "What happens to a path with %2F or %5C. Values: `PATH_WITH_ESCAPED_SLASHES_UNSPECIFIED`, `KEEP_UNCHANGED`, `REJECT_REQUEST`, `UNESCAPE_AND_REDIRECT`, `UNESCAPE_AND_FORWARD`. Default: follows `pathNormalization`."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                      httpRequestHeadersTimeout:
                        description: "Limits the time to receive a request's headers. Default: 10s."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                      httpRequestTimeout:
                        description: "Limits the time to receive a request, including its body. Default: none."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                      httpStreamIdleTimeout:
                        description: "How long a request may transfer no data. A route's longer `timeout` or `perTryTimeout` takes precedence. Default: 5m."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                      listenerPerConnectionBufferLimitBytes:
                        description: "The buffer size of a connection. At least 1024. Default: 32 KiB."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      profile:
                        description: "Values: `SIDECAR`, `EDGE`. `connectionSettings` applies only to ingress and egress gateways. EDGE selects Istio's defaults for that profile. Default: SIDECAR."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                  gatewayTopology:
                    description: "Describes the proxies in front of ingress gateways."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: object
                    properties:
                      forwardClientCertDetails:
                        description: "Values: `UNDEFINED`, `SANITIZE`, `FORWARD_ONLY`, `APPEND_FORWARD`, `SANITIZE_SET`, `ALWAYS_FORWARD_ONLY`. Only SANITIZE is supported. To pass on a client's certificate, set a header in the route. Default: SANITIZE."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                      numTrustedProxies:
                        description: "The number of trusted proxies in front of the ingress gateways. `remoteIpBlocks` then uses the client address that those proxies recorded in `x-forwarded-for`. The gateways also accept `x-forwarded-proto` and `traceparent`. With 0, none of these headers is trusted. Default: 0."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      proxyProtocol:
                        description: "`{}` makes ingress gateways require the PROXY protocol, version 1 or 2."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: object
                  proxyHeaders:
                    description: "How proxies treat HTTP headers."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: object
                    properties:
                      preserveHttp1HeaderCase:
                        description: "Keeps the case of header names. Sidecars then use HTTP/1.1 with each other for HTTP/1.1 services. Default: false."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: boolean
                  tracing:
                    description: "Defaults for traces."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: object
                    properties:
                      customTags:
                        description: "Attributes of every span, by name."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: object
                        additionalProperties:
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: object
                          properties:
                            environment:
                              description: "A value from the proxy's environment."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                              type: object
                              properties:
                                defaultValue:
                                  description: "The value if the variable is not set."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                  type: string
                                name:
                                  description: "An environment variable of the proxy."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                  type: string
                            literal:
                              description: "A fixed value."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                              type: object
                              properties:
                                value:
                                  description: "As in a Telemetry, whose tags replace these."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                  type: string
                      sampling:
                        description: "The percentage of requests that are traced, unless a Telemetry sets one. 0 means the default, as in Istio. Default: 1."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      zipkin:
                        description: "Like a provider of type `zipkin`."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: object
              defaultDestinationRuleExportTo:
                description: "The namespaces that see a DestinationRule. Applies to DestinationRules without `exportTo`. Accepts namespace names, . for the object's own, * for all, or ~ for none. Default: *."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              defaultProviders:
                description: "The telemetry providers of workloads that name none."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                properties:
                  accessLogging:
                    description: "Used when no Telemetry applies to a workload, or when the Telemetry that applies lists no provider."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: array
                    items:
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: string
                  metrics:
                    description: "The provider of metrics. Values: `prometheus`."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: array
                    items:
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: string
                  tracing:
                    description: "A provider of traces. It gives all proxies a tracer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: array
                    items:
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: string
              defaultServiceExportTo:
                description: "The namespaces that see a service. Applies to imported services, ServiceEntries without `exportTo`, and Services without the annotation networking.istio.io/exportTo. Accepts namespace names, . for the object's own, * for all, or ~ for none. Default: *."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              defaultVirtualServiceExportTo:
                description: "The namespaces that see a VirtualService. Applies to VirtualServices without `exportTo`. Accepts namespace names, . for the object's own, * for all, or ~ for none. Default: *."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              enableTracing:
                description: "`true` gives all proxies of this cluster a tracer. With `false` none has one, whatever asks for it. `lean` makes `false` the default. Default: unset."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: boolean
              envoyCodeStats:
                description: "`false` turns off Envoy's statistics by response code. Default: true."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: boolean
              extensionProviders:
                description: "Providers of external authorization, access logs, traces and metrics."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: object
                  properties:
                    envoyExtAuthzGrpc:
                      description: "An external authorization server that uses Envoy's gRPC API."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
                      properties:
                        clearRouteCache:
                          description: "Selects the route again after the server has changed headers. Default: false."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: boolean
                        failOpen:
                          description: "Allows requests while the server fails. Default: false."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: boolean
                        includeRequestBodyInCheck:
                          description: "Sends the request body to the server."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: object
                          properties:
                            allowPartialMessage:
                              description: "Sends the start of a larger body instead of denying the request. Default: false."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                              type: boolean
                            maxRequestBytes:
                              description: "The largest body that is buffered. At most 1 MiB."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            packAsBytes:
                              description: "Sends the body as bytes instead of UTF-8 text. No effect with `envoyExtAuthzHttp`. Default: false."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                              type: boolean
                        port:
                          description: "The service's port."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        service:
                          description: "`HOST` or `NAMESPACE/HOST` of a service, not an IP address. With the `NAMESPACE/` prefix, all clients use only the ServiceEntries of that namespace for this host. As in Istio, a short name such as `authz` is not expanded: the provider is ignored with a warning, and its policies deny."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                        statusOnError:
                          description: "The HTTP status that clients get while the server fails. Default: 403."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                        timeout:
                          description: "How long a request waits for the server. Default: 600s."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                    envoyExtAuthzHttp:
                      description: "An external authorization server that uses HTTP."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
                      properties:
                        clearRouteCache:
                          description: "Selects the route again after the server has changed headers. Default: false."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: boolean
                        failOpen:
                          description: "Allows requests while the server fails. Default: false."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: boolean
                        headersToDownstreamOnAllow:
                          description: "What an allowed client receives of the server's response. Header names. `x*` matches a prefix and `*x` a suffix."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: array
                          items:
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                        headersToDownstreamOnDeny:
                          description: "What a denied client receives of the server's response. Header names. `x*` matches a prefix and `*x` a suffix. Default: all."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: array
                          items:
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                        headersToUpstreamOnAllow:
                          description: "What the application receives of the server's response. Header names. `x*` matches a prefix and `*x` a suffix. The proxy removes a client's own from requests."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: array
                          items:
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                        includeAdditionalHeadersInCheck:
                          description: "Fixed headers of the authorization request."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: object
                          additionalProperties:
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                        includeHeadersInCheck:
                          description: "Deprecated form of `includeRequestHeadersInCheck`, which takes precedence."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: array
                          items:
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                        includeRequestBodyInCheck:
                          description: "Sends the request body to the server."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: object
                          properties:
                            allowPartialMessage:
                              description: "Sends the start of a larger body instead of denying the request. Default: false."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                              type: boolean
                            maxRequestBytes:
                              description: "The largest body that is buffered. At most 1 MiB."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            packAsBytes:
                              description: "Sends the body as bytes instead of UTF-8 text. No effect with `envoyExtAuthzHttp`. Default: false."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                              type: boolean
                        includeRequestHeadersInCheck:
                          description: "What the server receives of the request. Header names. `x*` matches a prefix and `*x` a suffix."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: array
                          items:
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                        pathPrefix:
                          description: "Prepended to the path of the authorization request."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                        port:
                          description: "The service's port."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        service:
                          description: "`HOST` or `NAMESPACE/HOST` of a service, not an IP address. With the `NAMESPACE/` prefix, all clients use only the ServiceEntries of that namespace for this host. As in Istio, a short name such as `authz` is not expanded: the provider is ignored with a warning, and its policies deny."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                        statusOnError:
                          description: "The HTTP status that clients get while the server fails. Default: 403."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                        timeout:
                          description: "How long a request waits for the server. Default: 600s."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                    envoyFileAccessLog:
                      description: "Writes access logs to a file."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
                      properties:
                        logFormat:
                          description: "The format of an entry."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: object
                          properties:
                            labels:
                              description: "Writes JSON lines with these fields. `{}` selects Istio's default fields."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            text:
                              description: "Supports the Envoy command operators listed for `accessLogFormat`. Default: Istio's."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                              type: string
                        omitEmptyValues:
                          description: "Omits the values that are empty. Default: false."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: boolean
                        path:
                          description: "The log file. Default: /dev/stdout."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                    envoyOtelAls:
                      description: "Sends access logs as OpenTelemetry log records."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
                      properties:
                        logFormat:
                          description: "The format of an entry."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: object
                          properties:
                            labels:
                              description: "The attributes of the log record."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            text:
                              description: "The body of the log record. Default: Istio's."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                              type: string
                        logName:
                          description: "The name of the log. Default: otel_envoy_accesslog."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                    name:
                      description: "The name that an AuthorizationPolicy or Telemetry refers to."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: string
                    opentelemetry:
                      description: "The provider of traces. Needs no fields: spans go to the control plane's `--otlp-endpoint`."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
                    prometheus:
                      description: "The provider of metrics. Built in; it need not be declared."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
                    zipkin:
                      description: "Makes all proxies read and write B3 headers. Needs no fields."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
              failoverThreshold:
                description: "The percentage of ready pods below which traffic spills over. From 0 to 100. Default: 50, within a region and on HTTP and gRPC ports."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: integer
              failureDetection:
                description: "The failure detection profile. Values: `Patient`, `Fast`. Default: Patient."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: string
              gatewayKeepHeaders:
                description: "The trace headers that an ingress gateway accepts from clients. An empty list keeps none. Values: `traceparent`, `x-request-id`. Default: `traceparent`, unless the gateway has a tracer and no `numTrustedProxies`."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              gatewayMaxHeaders:
                description: "The number of request headers that an ingress gateway accepts. From 1 to 1024. Default: 100."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: integer
              gatewayMaxHeadersKb:
                description: "The total size of the request headers that an ingress gateway accepts, in KiB. From 1 to 64. Default: 60."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: integer
              gatewayNamespaces:
                description: "The namespaces whose gateways also serve the Gateways of other namespaces, as those in `isthmus-system` always do. Any user who can create a pod there can serve those hosts. Default: `istio-system`, `istio-ingress`, `istio-egress`."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              global:
                description: "`true` makes `cluster.local` names reach other clusters. Default: false."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: boolean
              hostOwners:
                description: "Maps host suffixes to the namespaces that own them. Other namespaces' objects for such a host apply only to their own clients, and not at shared gateways. Default: none."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                additionalProperties:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: array
                  items:
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: string
              istioGateways:
                description: "Maps clusters, including this one, to the `HOST:PORT` addresses of Istio's east-west gateway there. With `trustIstio`, clients then reach exported pods with Istio's sidecar. Default: none."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                additionalProperties:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: array
                  items:
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: string
              lean:
                description: "`true` makes proxies lean: `enableTracing` and `envoyCodeStats` then default to `false`. Default: false."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: boolean
              loadHosts:
                description: "Whether a sidecar loads a host at its first use, or has every host. Values: `OnDemand`, `All`. Default: OnDemand."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: string
              localityLbSetting:
                description: "Locality load balancing for hosts whose DestinationRule sets none."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                properties:
                  distribute:
                    description: "Splits traffic between localities by weight."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: array
                    items:
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
                      properties:
                        from:
                          description: "The client's locality. As in a DestinationRule."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                        to:
                          description: "The weight of each destination locality. Does not apply to a host that no listed region exports. A host that has no endpoint in the listed zones, or that uses `consistentHash`, only stays in the listed regions."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: object
                          additionalProperties:
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                  enabled:
                    description: "`true` makes clients prefer their own zone, also without `outlierDetection`. `false` spreads requests over all zones; other clusters remain a fallback. A DestinationRule's `localityLbSetting` and a Service's `trafficDistribution` take precedence. Default: no zone preference on Kubernetes."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: boolean
                  failover:
                    description: "The region that each region's traffic fails over to."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: array
                    items:
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
                      properties:
                        from:
                          description: "The client's region."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                        to:
                          description: "The region to fail over to."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: string
                  failoverPriority:
                    description: "The labels that rank endpoints. As in a DestinationRule."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: array
                    items:
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: string
              luaNamespaces:
                description: "The namespaces whose EnvoyFilters may have Lua, which can read the keys of the proxies that run it. Default: none."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              meshClusters:
                description: "The members that form one mesh with this cluster. Policies treat their workloads as local, and global names reach no other member. Default: none."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              outboundTrafficPolicy:
                description: "Whether workloads may reach destinations that the mesh does not know."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                properties:
                  mode:
                    description: "Values: `ALLOW_ANY`, `REGISTRY_ONLY`. REGISTRY_ONLY resets connections to destinations that are not a known service, including pod IPs. An empty `outboundTrafficPolicy: {}` means REGISTRY_ONLY, as in Istio. Default: ALLOW_ANY."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: string
              pathNormalization:
                description: "How proxies normalize request paths."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                properties:
                  normalization:
                    description: "Values: `DEFAULT`, `BASE`, `MERGE_SLASHES`, `DECODE_AND_MERGE_SLASHES`. This cluster's proxies normalize paths before routing and authorization. Default: BASE."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: string
              protocolDetection:
                description: "Switches protocol detection on or off in this cluster. Values: `enabled`, `disabled`. Default: enabled."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: string
              protocolDetectionTimeout:
                description: "How long a client may stay silent before its connection is treated as TCP. At most 1m; `0s` means the default. To switch detection off, set `protocolDetection: disabled`. Default: 200ms."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: string
              requireGuards:
                description: "`true` denies the pods that an unenforced guard selects. Default: true."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: boolean
              rootNamespace:
                description: "Policies, DestinationRules, Sidecars, Telemetries and ObserverGrants in the root namespace apply to all namespaces. If you set this field, that namespace replaces both default root namespaces. Default: `isthmus-system`, then `istio-system`."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: string
              routeByHost:
                description: "`true` makes sidecars route by `Host` and SNI where the destination address belongs to no service. Default: false."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: boolean
              serviceSettings:
                description: "Settings for groups of hosts."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: object
                  properties:
                    hosts:
                      description: "Full names or wildcards. A `cluster.local` name also covers the service's `clusterset.local` name. The most specific one applies."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: array
                      items:
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: string
                    settings:
                      description: "The settings of these hosts."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
                      properties:
                        clusterLocal:
                          description: "Keeps the hosts' traffic in the client's cluster, as a boundary. Default: false."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: boolean
              spillOnLoad:
                description: "`true` spills requests over when the nearest pods do not keep up. Default: false."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: boolean
              strictGuards:
                description: "`true` closes a path whose TLS setting cannot be met, and matches guards as Istio does. Default: true."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: boolean
              tcpKeepalive:
                description: "TCP keepalive for connections to services."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                properties:
                  interval:
                    description: "The time between probes. Default: 10s."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: string
                  probes:
                    description: "The number of unanswered probes that closes a connection. Default: 11."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  time:
                    description: "Applies where a DestinationRule's `tcpKeepalive` would, unless one sets it. Default: 20s."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: string
              trustDomain:
                description: "Istio's trust domain. It counts as one of `trustDomainAliases`, so that principals keep matching. It changes no identity. Default: cluster.local."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: string
              trustDomainAliases:
                description: "Authorization policies treat these trust domains as the cluster's own. Adding an alias does not make proxies trust another CA."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              trustEdge:
                description: "`true` lets edge proxies pass STRICT and match wildcard principals. Default: false."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: boolean
              trustIstio:
                description: "Maps the trust domain of an Istio mesh in this cluster to its root certificates, in PEM. The sidecars of both meshes then use mTLS with each other. Default: none."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                additionalProperties:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: array
                  items:
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: string
              unreachableExporters:
                description: "What happens to the endpoints of an unreachable exporter. Values: `Serve`, `Demote`, `Withdraw`. Default: demoted only if its gateway is down too."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: observergrants.isthmus.dev
spec:
  group: isthmus.dev
  scope: Namespaced
  names: {kind: ObserverGrant, listKind: ObserverGrantList, plural: observergrants, singular: observergrant, shortNames: [og], categories: [isthmus]}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        description: "Lets other member clusters see this cluster's metrics and traces for the listed namespaces."
        type: object
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
          spec:
            description: "Lets other member clusters see this cluster's metrics and traces for the listed namespaces."
            x-kubernetes-preserve-unknown-fields: true
            type: object
            properties:
              clusters:
                description: "Names of the member clusters that receive access."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              include:
                description: "Values: `services`, `callers`, `traces`. `services`: request count, status, causes of failures and latency of each service, exported or not, and the names and times of its route, policy and rollout changes. `callers`: also which clusters call it. `traces`: also the spans of individual requests, the failures that the namespaces' clients see and, with `callers`, which workloads call it. Both together also let `whatif` read each workload's clients, labels, ports and policy names. Default: services."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
              namespaces:
                description: "The namespaces whose telemetry the listed clusters can see. `\"*\"` means all."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ratelimits.isthmus.dev
spec:
  group: isthmus.dev
  scope: Namespaced
  names: {kind: RateLimit, listKind: RateLimitList, plural: ratelimits, singular: ratelimit, shortNames: [rl], categories: [isthmus]}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        description: "Limits the rate of requests to the selected workloads, per sidecar or globally through a rate limit server."
        type: object
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
          spec:
            description: "Limits the rate of requests to the selected workloads, per sidecar or globally through a rate limit server."
            x-kubernetes-preserve-unknown-fields: true
            type: object
            properties:
              limits:
                description: "The limits. A request must pass each one that it matches."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: array
                items:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                  type: object
                  properties:
                    match:
                      description: "The requests that count. Without it, all do."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: object
                      properties:
                        headers:
                          description: "All headers must match. A value can start or end with `*`, and matches like a denying value of an AuthorizationPolicy."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: object
                          additionalProperties:
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                        methods:
                          description: "Any of the methods must match, in any case."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: array
                          items:
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                        paths:
                          description: "Any of the paths must match. The syntax is that of AuthorizationPolicy."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                          type: array
                          items:
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                    per:
                      description: "Keys that give each client a limit of its own."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: array
                      items:
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                        type: object
                        properties:
                          claim:
                            description: "Like `header`, for a claim of a JWT that a RequestAuthentication has verified. Dots select nested claims."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                          header:
                            description: "A separate limit for each value of the header. Only the first 128 characters of a value are compared. Requests without the header share one limit."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: string
                          peerCluster:
                            description: "A separate limit for each client cluster. Plaintext clients share one limit."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                            type: boolean
                    requests:
                      description: "Requests allowed per `unit`; the rest get 429. Without `shared`, each sidecar has its own token bucket of this size, which resets when a policy of its workload changes. With `shared`, requests are counted in a fixed time window across all workloads, in all clusters, that have a RateLimit with this name, namespace and server."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: integer
                    unit:
                      description: "The period that `requests` refers to. Values: `SECOND`, `MINUTE`, `HOUR`, `DAY`. Default: SECOND."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: string
              selector:
                description: "Selects workloads by their labels."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                properties:
                  matchLabels:
                    description: "Without a selector, the object applies to every workload in its namespace. In the root namespace it applies to all namespaces."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: object
                    additionalProperties:
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                      type: string
              shared:
                description: "Counts the requests of all sidecars together, at a rate limit server."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
                type: object
                properties:
                  onFailure:
                    description: "Values: `local`, `allow`, `deny`. Behaviour while the server is unavailable. `local`: each sidecar enforces the limit by itself. `allow`: all requests pass. `deny`: all requests get 429. Default: local."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: string
                  server:
                    description: "`HOST:PORT` of a gRPC service that runs envoyproxy/ratelimit with the output of `isthmus ratelimit config`. For a server in another cluster, use its `clusterset.local` name. The limit does not apply to the server's own workloads."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: string
                  timeout:
                    description: "How long a request waits for the server, from 1ms to 1s. Default: 50ms."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                    type: string
