about: A client's namespace routes a Service for itself.
calls:
- client http://web/
- guest http://web.shop/
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-consumer, namespace: other}
spec:
  parentRefs: [{group: '', kind: Service, name: web, namespace: shop}]
  rules: [{backendRefs: [{name: guest, port: 80}]}]
