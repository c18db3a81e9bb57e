# The preferred cluster becomes silent.
clusters: 2
services:
- {name: web, namespace: shop, clusters: [east, west]}
pods:
- {name: web-1, cluster: east, namespace: shop, service: web, version: v1}
- {name: web-2, cluster: west, namespace: shop, service: web, version: v1}
- {name: client-1, cluster: east, namespace: shop}
rules:
- {kind: DestinationRule, namespace: shop, service: web, destination: {locality: west}}
flows:
- {name: flow-1, from: client-1, to: web, port: 8080, kind: get, bytes: 100}
- {name: flow-2, from: client-1, to: web, port: 8080, kind: post, bytes: 100}
events:
- {do: hang, target: west/web-2/sidecar}
