apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec: {luaNamespaces: [shop]}
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: shop}
spec: {mtls: {mode: STRICT}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web, namespace: shop}
spec:
  hosts: [web]
  http:
  - match: [{port: 8080, uri: {prefix: /flaky/retried}}]
    route: [{destination: {host: web, port: {number: 8080}}}]
    retries: {attempts: 9, retryOn: 5xx, backoff: 1ms}
  - match: [{port: 8080}]
    route: [{destination: {host: web, port: {number: 8080}}}]
    retries: {attempts: 0}
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: mark, namespace: shop}
spec:
  configPatches:
  - applyTo: HTTP_FILTER
    match: {context: SIDECAR_INBOUND, listener: {portNumber: 8080}}
    patch:
      operation: INSERT_FIRST
      value:
        name: mark
        typed_config:
          '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
          default_source_code:
            inline_string: 'function envoy_on_request(r) r:headers():add("x-lua", "marked") end'
---
# The agent gives up on a lost path when TCP keepalive would, which takes 130 s by default.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web, namespace: shop}
spec:
  host: web
  trafficPolicy:
    portLevelSettings:
    - port: {number: 8082}
      connectionPool: {tcp: {tcpKeepalive: {time: 2s, interval: 1s, probes: 5}}}
