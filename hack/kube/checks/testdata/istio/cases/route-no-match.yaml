about: A request that matches no route.
calls:
- client http://web/b
- client tcp://web:7000
- client http://web:8081/b
- client tcp://web:7002
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-no-match, namespace: shop}
spec: {hosts: [web], http: [{match: [{uri: {prefix: /a}}], route: [{destination: {host: web}}]}]}
