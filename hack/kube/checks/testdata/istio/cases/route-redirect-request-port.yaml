about: A redirect derives its port from the request.
calls:
- client http://web/a
- client http://web:8082/a
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-redirect-request-port, namespace: shop}
spec: {hosts: [web], http: [{redirect: {authority: next, derivePort: FROM_REQUEST_PORT}}]}
