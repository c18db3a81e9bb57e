about: After an exact or regex match, a rewrite replaces the path.
calls:
- client http://web/a?x
- client http://web/b/c?x
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-rewrite-whole, namespace: shop}
spec:
  hosts: [web]
  http:
  - match: [{uri: {exact: /a}}, {uri: {regex: /b.*}}]
    rewrite: {uri: /new}
    route: [{destination: {host: web}}]
