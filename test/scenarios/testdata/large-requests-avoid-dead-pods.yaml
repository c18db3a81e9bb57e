# Law: a call succeeds if a healthy, reachable endpoint may serve it. These calls are too large for a retry, and the pods stay ready.
clusters: 2
services:
- {name: web, namespace: shop, clusters: [east]}
pods:
- {name: web-1, cluster: east, namespace: shop, service: web, version: v1}
- {name: web-2, cluster: east, namespace: shop, service: web, version: v1, noProbe: true}
- {name: client-1, cluster: east, namespace: shop}
- {name: client-2, cluster: west, namespace: shop}
flows:
- {name: flow-1, from: client-1, to: web, port: 8080, kind: post, bytes: 1200000, reuse: true}
- {name: flow-2, from: client-2, to: web, port: 9090, kind: grpc, bytes: 1200000, reuse: true}
events:
- {do: kill, target: east/web-2/app}
- {do: restore, target: east/web-2/app}
- {do: kill, target: east/controlplane}
- {do: kill, target: east/web-2/sidecar}
