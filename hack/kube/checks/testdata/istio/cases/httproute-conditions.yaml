about: Headers, the query and the method.
calls:
- client http://web/ x-a:1
- client http://web/?a=1
- client PUT http://web/
- client http://web/
- client http://web:8082/
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-conditions, namespace: shop}
spec:
  parentRefs: [{group: '', kind: Service, name: web, port: 80}]
  rules:
  - matches: [{headers: [{name: X-A, value: '1'}]}, {queryParams: [{name: a, value: '1'}]}, {method: PUT}]
    backendRefs: [{name: web, port: 80}]
