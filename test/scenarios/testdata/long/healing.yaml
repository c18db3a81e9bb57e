# Every cluster moves, two lose their state, and the first authority is retired. Each flow depends on one other cluster.
clusters: 3
services:
- {name: web, namespace: shop, clusters: [west]}
- {name: books, namespace: bank, clusters: [east]}
- {name: canary, namespace: shop, clusters: [north]}
pods:
- {name: web-1, cluster: west, namespace: shop, service: web, version: v1}
- {name: books-1, cluster: east, namespace: bank, service: books, version: v1}
- {name: canary-1, cluster: north, namespace: shop, service: canary, version: v1}
- {name: client-1, cluster: north, namespace: shop}
- {name: client-2, cluster: east, namespace: shop}
flows:
- {name: flow-1, from: client-1, to: web, port: 8080, kind: post, bytes: 100, reuse: true}
- {name: flow-2, from: client-1, to: books, port: 7000, kind: tcp, bytes: 100}
- {name: flow-3, from: client-2, to: web, port: 9090, kind: grpc, bytes: 100}
- {name: flow-4, from: client-2, to: canary, port: 8080, kind: get, bytes: 100}
events:
- {do: move, target: east}
- {do: kill, target: east/controlplane}
- {do: move, target: west}
- {do: move, target: north}
- {do: restore, target: east/controlplane}
- {do: rejoin, target: west}
- {do: rejoin, target: west}
- {do: restart, target: west/controlplane}
- {do: rebuild, target: west}
- {do: transfer, target: west}
- {do: rebuild, target: east}
- {do: rotate}
- {do: move, target: west}
- {do: evict, target: east}
