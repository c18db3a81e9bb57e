about: Setting the header Host rewrites the authority.
calls:
- client http://web/ differs=proxy-headers
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-host-header, namespace: shop}
spec:
  hosts: [web]
  http: [{headers: {request: {set: {Host: inner.example.org}}}, route: [{destination: {host: web}}]}]
