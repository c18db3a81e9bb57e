about: Retries of one status.
calls:
- client http://web/?status=429&until=2
- client http://web/?status=500&until=2
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-retry-status, namespace: shop}
spec: {hosts: [web], http: [{retries: {attempts: 1, retryOn: '429'}, route: [{destination: {host: web}}]}]}
