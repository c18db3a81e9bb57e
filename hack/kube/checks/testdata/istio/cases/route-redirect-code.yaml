about: The code, scheme and port of a redirect.
calls:
- client http://web/a
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-redirect-code, namespace: shop}
spec: {hosts: [web], http: [{redirect: {uri: /new, redirectCode: 308, scheme: https, port: 8443}}]}
