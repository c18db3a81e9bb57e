about: An injected error.
calls:
- client http://web/ see=body
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-abort, namespace: shop}
spec:
  hosts: [web]
  http: [{fault: {abort: {httpStatus: 418, percentage: {value: 100}}}, route: [{destination: {host: web}}]}]
