about: A redirect.
calls:
- client http://web/a?b
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-redirect, namespace: shop}
spec:
  parentRefs: [{group: '', kind: Service, name: web, port: 80}]
  rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https, hostname: next.example.com}}]}]
