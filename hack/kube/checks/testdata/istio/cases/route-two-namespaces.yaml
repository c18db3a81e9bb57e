about: Two namespaces route one host.
calls:
- client http://web/
- guest http://web.shop/ differs=routes-between-namespaces
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: a-owner, namespace: shop}
spec: {hosts: [web], http: [{route: [{destination: {host: web}}]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: b-client, namespace: other}
spec:
  hosts: [web.shop.svc.cluster.local]
  http: [{route: [{destination: {host: guest, port: {number: 80}}}]}]
