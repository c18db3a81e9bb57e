# A Sidecar lists the called host, but not the backend of its route.
clusters: 1
services:
- {name: web, namespace: shop, clusters: [east]}
- {name: canary, namespace: shop, clusters: [east]}
pods:
- {name: web-1, cluster: east, namespace: shop, service: web, version: v1}
- {name: canary-1, cluster: east, namespace: shop, service: canary, version: v1}
- {name: client-1, cluster: east, namespace: shop}
rules:
- {kind: VirtualService, namespace: shop, service: web, route: {port: 8080, backends: [{service: canary, weight: 100}]}}
flows:
- {name: flow-1, from: client-1, to: web, port: 8080, kind: get, bytes: 100}
events:
- {do: try, change: listed-hosts}
