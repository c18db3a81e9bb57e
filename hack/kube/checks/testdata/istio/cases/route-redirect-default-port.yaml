about: A redirect derives its port from the scheme.
calls:
- client http://web/a differs=route-details
- client http://web:8082/a differs=route-details
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-redirect-default-port, namespace: shop}
spec: {hosts: [web], http: [{redirect: {uri: /b, scheme: https, derivePort: FROM_PROTOCOL_DEFAULT}}]}
