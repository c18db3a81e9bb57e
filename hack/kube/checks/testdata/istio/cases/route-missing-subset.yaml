about: A subset that does not exist.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-missing-subset, namespace: shop}
spec: {hosts: [web], http: [{route: [{destination: {host: web, subset: none}}]}]}
