about: A destination with one port needs none.
calls:
- client http://web:8082/ differs=route-details
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-only-port, namespace: shop}
spec: {hosts: [web], http: [{route: [{destination: {host: guest.other.svc.cluster.local}}]}]}
