about: An entry for a name below cluster.local.
calls:
- client http://reviews/ differs=rejected-field
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-cluster-local, namespace: shop}
spec:
  hosts: [extra.shop.svc.cluster.local]
  resolution: STATIC
  ports: [{number: 80, name: http, protocol: HTTP}]
  endpoints: [{address: $external}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: entry-cluster-local, namespace: shop}
spec: {hosts: [reviews], http: [{route: [{destination: {host: extra}}]}]}
