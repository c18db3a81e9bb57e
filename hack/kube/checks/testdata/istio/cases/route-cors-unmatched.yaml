about: A preflight of another origin is not forwarded.
calls:
- client OPTIONS http://web/ origin:https://ab access-control-request-method:PUT
- client OPTIONS http://web/ origin:https://b access-control-request-method:PUT
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-cors-unmatched, namespace: shop}
spec:
  hosts: [web]
  http:
  - corsPolicy: {allowOrigins: [{regex: 'https://a.*'}], unmatchedPreflights: IGNORE}
    route: [{destination: {host: web}}]
