about: A destination with a dot is not completed.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-partial-name, namespace: shop}
spec: {hosts: [web], http: [{route: [{destination: {host: guest.other}}]}]}
