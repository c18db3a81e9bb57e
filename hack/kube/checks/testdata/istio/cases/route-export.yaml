about: exportTo limits a route to its namespace.
calls:
- client http://web/
- guest http://web.shop/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-export, namespace: shop}
spec:
  hosts: [web]
  exportTo: [.]
  http: [{route: [{destination: {host: guest.other.svc.cluster.local, port: {number: 80}}}]}]
