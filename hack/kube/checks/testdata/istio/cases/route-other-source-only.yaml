about: A client that no route selects.
calls:
- client http://web/
- guest http://web.shop/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-other-source-only, namespace: shop}
spec:
  hosts: [web]
  http: [{match: [{sourceLabels: {app: guest}}], rewrite: {uri: /x}, route: [{destination: {host: web}}]}]
