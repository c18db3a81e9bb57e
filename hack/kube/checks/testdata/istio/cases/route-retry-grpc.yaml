about: Retries of a gRPC status.
calls:
- client grpc://web:9090/a/b?code=8&until=3
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-retry-grpc, namespace: shop}
spec:
  hosts: [web]
  http: [{retries: {attempts: 2, retryOn: resource-exhausted}, route: [{destination: {host: web}}]}]
