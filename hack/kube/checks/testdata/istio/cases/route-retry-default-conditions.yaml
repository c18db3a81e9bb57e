about: attempts without retryOn.
calls:
- client http://web/?status=503&until=2
- client grpc://web:9090/a/b?code=14&until=2
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-retry-default-conditions, namespace: shop}
spec: {hosts: [web], http: [{retries: {attempts: 3}, route: [{destination: {host: web}}]}]}
