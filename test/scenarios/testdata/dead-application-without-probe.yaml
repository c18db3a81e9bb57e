# Law: check names the component that is broken. The pod stays ready, so only the failed calls show the fault.
clusters: 1
services:
- {name: web, namespace: shop, clusters: [east]}
pods:
- {name: web-1, cluster: east, namespace: shop, service: web, version: v1, noProbe: true}
- {name: client-1, cluster: east, namespace: shop}
flows:
- {name: flow-1, from: client-1, to: web, port: 7000, kind: tcp, bytes: 100}
events:
- {do: kill, target: east/web-1/app}
# A new control plane has never seen the dead sidecar.
- {do: restore, target: east/web-1/app}
- {do: kill, target: east/web-1/sidecar}
- {do: restart, target: east/controlplane, early: true}
