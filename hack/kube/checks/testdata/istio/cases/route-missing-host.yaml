about: A destination that does not exist.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-missing-host, namespace: shop}
spec: {hosts: [web], http: [{route: [{destination: {host: none}}]}]}
