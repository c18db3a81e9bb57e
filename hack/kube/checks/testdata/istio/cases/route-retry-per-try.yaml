about: A timeout for each attempt.
calls:
- client http://web/?delay=1s&until=2
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-retry-per-try, namespace: shop}
spec:
  hosts: [web]
  http:
  - retries: {attempts: 1, perTryTimeout: 200ms, retryOn: gateway-error}
    route: [{destination: {host: web}}]
