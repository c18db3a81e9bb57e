about: A route and its only destination set the same header.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-destination-headers, namespace: shop}
spec:
  hosts: [web]
  http:
  - headers: {request: {set: {x-a: route}, add: {x-b: route}}}
    route:
    - {destination: {host: web}, headers: {request: {set: {x-a: destination}, add: {x-b: destination}}}}
