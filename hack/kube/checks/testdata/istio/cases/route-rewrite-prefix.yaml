about: A rewrite replaces the matched prefix.
calls:
- client http://web/old/a?b
- client http://web/v1/a
- client http://web/v1
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-rewrite-prefix, namespace: shop}
spec:
  hosts: [web]
  http:
  - match: [{uri: {prefix: /old/}}, {uri: {prefix: /v1}}]
    rewrite: {uri: /}
    route: [{destination: {host: web}}]
