about: A regular expression beside a prefix.
calls:
- client http://web/a/b differs=regex-before-prefix
- client http://web/a/c
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-regex, namespace: shop}
spec:
  parentRefs: [{group: '', kind: Service, name: web, port: 80}]
  rules:
  - {matches: [{path: {type: RegularExpression, value: /a/.*}}], backendRefs: [{name: reviews, port: 80}]}
  - {matches: [{path: {value: /a/b}}], backendRefs: [{name: web, port: 80}]}
