about: A port that no route selects.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-other-port-only, namespace: shop}
spec: {hosts: [web], http: [{match: [{port: 9090}], route: [{destination: {host: web}}]}]}
