about: A redirect keeps the query.
calls:
- client http://web/a?b
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-redirect, namespace: shop}
spec: {hosts: [web], http: [{redirect: {uri: /new, authority: next.example.com}}]}
