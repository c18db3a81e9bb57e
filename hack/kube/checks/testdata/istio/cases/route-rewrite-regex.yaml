about: A rewrite with groups.
calls:
- client http://web/item/7?x
- client http://web/7
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-rewrite-regex, namespace: shop}
spec:
  hosts: [web]
  http:
  - rewrite: {uriRegexRewrite: {match: '^/([a-z]+)/([0-9]+)', rewrite: /\2/\1}}
    route: [{destination: {host: web}}]
