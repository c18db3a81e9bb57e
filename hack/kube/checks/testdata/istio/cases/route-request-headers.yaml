about: Request headers are set, added and removed.
calls:
- client http://web/ x-a:old x-b:old x-c:old
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-request-headers, namespace: shop}
spec:
  hosts: [web]
  http:
  - headers: {request: {set: {x-a: new}, add: {x-b: new}, remove: [x-c]}}
    route: [{destination: {host: web}}]
