about: A route sets one of Envoy's headers.
calls:
- client http://web/ differs=ignored-route-field
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-envoy-header, namespace: shop}
spec:
  hosts: [web]
  http: [{headers: {request: {set: {x-envoy-note: a}}}, route: [{destination: {host: web}}]}]
