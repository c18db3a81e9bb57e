about: An injected delay does not count towards the timeout.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-delay-and-timeout, namespace: shop}
spec:
  hosts: [web]
  http:
  - timeout: 200ms
    fault: {delay: {fixedDelay: 300ms, percentage: {value: 100}}}
    route: [{destination: {host: web}}]
