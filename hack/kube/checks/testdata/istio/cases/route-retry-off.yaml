about: No retries.
calls:
- client http://web/?reset&until=2
- client grpc://web:9090/a/b?code=14&until=2
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-retry-off, namespace: shop}
spec: {hosts: [web], http: [{retries: {attempts: 0}, route: [{destination: {host: web}}]}]}
