# The only exporter rejoins and becomes the authority, among restarts and rule changes.
clusters: 2
services:
- {name: web, namespace: shop, clusters: [west], undeclared: [9090]}
pods:
- {name: web-1, cluster: west, namespace: shop, service: web, version: v1, noProbe: true}
- {name: web-2, cluster: west, namespace: shop, service: web, version: v1}
- {name: client-1, cluster: east, namespace: shop}
rules:
- {kind: HTTPRoute, namespace: bank, service: web, cluster: east, route: {port: 8080, ingress: true, backends: [{service: web, weight: 100}], timeoutMs: 3000}}
- {kind: DestinationRule, namespace: shop, service: web, destination: {balancer: LEAST_REQUEST, locality: disabled, outliers: true, pool: {tcp: {connectTimeout: 6s}}}}
- {kind: VirtualService, namespace: shop, service: web, route: {port: 7000, backends: [{service: web, weight: 100}]}}
- {kind: AuthorizationPolicy, namespace: shop, access: {action: DENY}}
- {kind: DestinationRule, namespace: shop, service: web}
- {kind: PeerAuthentication, namespace: shop, service: web, mode: DISABLE, port: 7000}
flows:
- {name: flow-1, from: client-1, to: web, port: 8080, kind: get, marked: true, token: valid, bytes: 100, pauseMs: 500}
- {name: flow-2, from: plaintext, to: web-2, port: 7000, kind: tcp, bytes: 100, pauseMs: 500}
- {name: flow-3, from: client-1, to: web, port: 7000, kind: send, bytes: 1200000}
- {name: flow-4, from: client-1, to: web, port: 9090, kind: grpc, bytes: 100}
- {name: flow-5, from: ingress, to: web, port: 8080, kind: get, marked: true, token: valid, bytes: 70000, reuse: true}
events:
- {do: add, pod: {name: web-3, cluster: west, namespace: shop, service: web, version: v1}}
- {do: delete, rule: {kind: AuthorizationPolicy, namespace: shop, cluster: west, access: {action: DENY}}}
- {do: kill, target: west/web-3/app}
- {do: restart, target: east/controlplane}
- {do: restore, target: west/web-3/app}
- {do: apply, rule: {kind: VirtualService, namespace: shop, service: web, route: {port: 9090, match: header, backends: [{service: web, weight: 100}], retries: {attempts: 3}, cors: true}}}
- {do: apply, rule: {kind: DestinationRule, namespace: shop, service: web, destination: {outliers: true, pool: {http: {http2MaxRequests: 500, maxRequestsPerConnection: 10}}, threshold: 50}}}
- {do: delete, rule: {kind: VirtualService, namespace: shop, service: web, route: {port: 9090, match: header, backends: [{service: web, weight: 100}], retries: {attempts: 3}, cors: true}}}
- {do: delete, rule: {kind: AuthorizationPolicy, namespace: shop, cluster: east, access: {action: DENY}}}
- {do: restart, target: west/web-2/app}
- {do: rejoin, target: west}
- {do: transfer, target: west}
- {do: kill, target: east/ingress}
- {do: apply, rule: {kind: PeerAuthentication, namespace: shop, service: web, mode: DISABLE}}
- {do: restore, target: east/ingress}
- {do: hang, target: east/gateway}
- {do: kill, target: east/controlplane}
- {do: restore, target: east/controlplane}
