about: A route to another port.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-other-port, namespace: shop}
spec: {hosts: [web], http: [{route: [{destination: {host: web, port: {number: 8082}}}]}]}
