about: A timeout.
calls:
- client http://web/?delay=1s
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-timeout, namespace: shop}
spec:
  parentRefs: [{group: '', kind: Service, name: web, port: 80}]
  rules: [{timeouts: {request: 200ms}, backendRefs: [{name: web, port: 80}]}]
