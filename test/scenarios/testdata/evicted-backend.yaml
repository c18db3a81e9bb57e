# A weighted route sends no request to an evicted cluster that was the only exporter of a backend.
clusters: 2
services:
- {name: web, namespace: shop, clusters: [east, west]}
- {name: canary, namespace: shop, clusters: [west]}
pods:
- {name: web-2, cluster: east, namespace: shop, service: web, version: v1, noProbe: true}
- {name: web-3, cluster: west, namespace: shop, service: web, version: v2}
- {name: canary-6, cluster: west, namespace: shop, service: canary, version: v2}
rules:
- {kind: GRPCRoute, namespace: shop, service: web, cluster: east, route: {port: 9090, ingress: true, backends: [{service: web, weight: 50}, {service: canary, weight: 50}]}}
flows:
- {name: flow-6, from: ingress, to: web, port: 9090, kind: grpc, marked: true, token: valid, bytes: 100000, slow: true, reuse: true}
events:
- {do: cut, target: west}
- {do: evict, target: west}
