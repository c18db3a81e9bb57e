# Requests pass two sidecars.
clusters: 1
services:
- {name: web, namespace: shop, clusters: [east]}
pods:
- {name: web-1, cluster: east, namespace: shop, service: web, version: v1}
- {name: client-1, cluster: east, namespace: shop}
flows:
- {name: flow-1, from: client-1, to: web, port: 8080, kind: get, bytes: 100}
