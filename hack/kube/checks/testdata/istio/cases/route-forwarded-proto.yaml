about: A route sets x-forwarded-proto.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-forwarded-proto, namespace: shop}
spec:
  hosts: [web]
  http:
  - headers: {request: {set: {x-forwarded-proto: https, x-forwarded-port: '443'}}}
    route: [{destination: {host: web}}]
