about: Retries of error responses.
calls:
- client http://web/?status=500&until=3
- client http://web/?status=500
- client POST http://web/?status=500&until=2
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-retry-5xx, namespace: shop}
spec: {hosts: [web], http: [{retries: {attempts: 2, retryOn: 5xx}, route: [{destination: {host: web}}]}]}
