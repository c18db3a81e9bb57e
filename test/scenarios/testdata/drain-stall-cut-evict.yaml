# A generated scenario: rules and pods change while a cluster is drained, cut off and finally evicted.
clusters: 2
services:
- {name: web, namespace: shop, clusters: [east, west], undeclared: [8080, 9090]}
pods:
- {name: web-1, cluster: east, namespace: shop, service: web, version: v2}
- {name: web-2, cluster: east, namespace: shop, service: web, version: v2}
- {name: web-3, cluster: west, namespace: shop, service: web, version: v1}
- {name: web-4, cluster: west, namespace: shop, service: web, version: v1}
- {name: client-1, cluster: west, namespace: shop}
- {name: client-2, cluster: east, namespace: bank}
rules:
- {kind: ServiceEntry, namespace: shop, service: web}
- {kind: ServiceEntry, namespace: shop, service: web}
- {kind: HTTPRoute, namespace: bank, service: web, cluster: east, route: {port: 8080, ingress: true, match: path, backends: [{service: web, weight: 100}], timeoutMs: 3000, rewrite: true}}
- {kind: Telemetry, namespace: shop, service: web, cluster: west}
- {kind: VirtualService, namespace: shop, service: web, route: {port: 7000, backends: [{service: web, weight: 100}]}}
flows:
- {name: flow-1, from: client-2, to: web, port: 7000, kind: tcp, bytes: 100}
- {name: flow-2, from: client-2, to: web, port: 9090, kind: grpc, marked: true, bytes: 100000, slow: true}
- {name: flow-3, from: client-1, to: web, by: entry, port: 7000, kind: tcp, bytes: 100}
- {name: flow-4, from: client-2, to: web, port: 8080, kind: get, marked: true, bytes: 100}
- {name: flow-5, from: client-2, to: web, by: entry, port: 7000, kind: tcp, bytes: 100, pauseMs: 500}
- {name: flow-6, from: client-1, to: web, port: 8080, kind: get, token: valid, bytes: 100, reuse: true}
- {name: flow-7, from: client-2, to: web, by: local, port: 8080, kind: grpc, token: valid, bytes: 100, reuse: true}
- {name: flow-8, from: ingress, to: web, port: 8080, kind: get, token: forged, bytes: 100000, workMs: 500, fail: true, slow: true}
events:
- {do: add, pod: {name: web-5, cluster: east, namespace: shop, service: web, version: v2, noProbe: true}}
- {do: drain, target: east}
- {do: kill, target: west/client-1/sidecar}
- {do: undrain, target: east}
- {do: delete, rule: {kind: ServiceEntry, namespace: shop, service: web, cluster: east}}
- {do: restore, target: west/client-1/sidecar}
- {do: apply, rule: {kind: AuthorizationPolicy, namespace: shop, access: {action: ALLOW, dryRun: true, principal: cluster.local/ns/shop/sa/client-1, match: method, port: 8080}}}
- {do: delete, rule: {kind: AuthorizationPolicy, namespace: shop, access: {action: ALLOW, dryRun: true, principal: cluster.local/ns/shop/sa/client-1, match: method, port: 8080}}}
- {do: kill, target: west/controlplane}
- {do: restore, target: west/controlplane}
- {do: cut, target: west}
- {do: restore, target: west}
- {do: stall, target: flow-4/readers}
- {do: restore, target: flow-4/readers}
- {do: apply, rule: {kind: Sidecar, namespace: bank, cluster: east, tight: true}}
- {do: evict, target: west}
