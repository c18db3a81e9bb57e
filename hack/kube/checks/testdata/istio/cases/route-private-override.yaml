about: A client's private route takes precedence.
calls:
- client http://web/
- guest http://web.shop/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: a-owner, namespace: shop}
spec: {hosts: [web], http: [{route: [{destination: {host: web}}]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: b-private, namespace: other}
spec:
  hosts: [web.shop.svc.cluster.local]
  exportTo: [.]
  http: [{route: [{destination: {host: guest, port: {number: 80}}}]}]
