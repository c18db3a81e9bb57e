about: A timeout.
calls:
- client http://web/?delay=1s
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-timeout, namespace: shop}
spec: {hosts: [web], http: [{timeout: 200ms, route: [{destination: {host: web}}]}]}
