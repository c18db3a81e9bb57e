# No rule turns failover off: a split between clusters meets a cut link, and written retries meet a dead application.
clusters: 2
services:
- {name: web, namespace: shop, clusters: [east, west]}
pods:
- {name: web-1, cluster: east, namespace: shop, service: web, version: v1, noProbe: true}
- {name: web-2, cluster: west, namespace: shop, service: web, version: v1}
- {name: client-1, cluster: east, namespace: shop}
- {name: client-2, cluster: east, namespace: shop}
rules:
- {kind: DestinationRule, namespace: shop, service: web}
- kind: VirtualService
  namespace: shop
  service: web
  route:
    port: 8080
    backends: [{service: web, subset: west, weight: 50}, {service: web, subset: east, weight: 50}]
    retries: {attempts: 3, retryOn: "connect-failure,refused-stream,unavailable,cancelled"}
flows:
- {name: flow-1, from: client-1, to: web, port: 8080, kind: post, bytes: 100}
- {name: flow-2, from: client-1, to: web, port: 7000, kind: tcp, bytes: 100}
- {name: flow-3, from: client-2, to: web, port: 8080, kind: websocket, bytes: 100}
events:
- {do: kill, target: east/web-1/app}
- {do: restore, target: east/web-1/app}
- {do: cut, target: west}
