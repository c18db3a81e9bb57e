about: Header filters.
calls:
- client http://web/ x-a:old x-b:old
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-headers, namespace: shop}
spec:
  parentRefs: [{group: '', kind: Service, name: web, port: 80}]
  rules:
  - filters:
    - {type: RequestHeaderModifier, requestHeaderModifier: {add: [{name: x-a, value: new}], remove: [x-b]}}
    - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-c, value: new}]}}
    backendRefs: [{name: web, port: 80}]
