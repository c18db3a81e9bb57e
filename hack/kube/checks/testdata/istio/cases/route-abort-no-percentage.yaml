about: A fault without a percentage.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-abort-no-percentage, namespace: shop}
spec: {hosts: [web], http: [{fault: {abort: {httpStatus: 418}}, route: [{destination: {host: web}}]}]}
