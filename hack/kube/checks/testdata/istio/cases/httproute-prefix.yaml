about: A prefix ends at a slash, and the longest wins.
calls:
- client http://web/a
- client http://web/a/b
- client http://web/ab
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-prefix, namespace: shop}
spec:
  parentRefs: [{group: '', kind: Service, name: web, port: 80}]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
  - {matches: [{path: {value: /a}}], backendRefs: [{name: reviews, port: 80}]}
