about: An injected gRPC error.
calls:
- client grpc://web:9090/a/b
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-abort-grpc, namespace: shop}
spec:
  hosts: [web]
  http:
  - {fault: {abort: {grpcStatus: NOT_FOUND, percentage: {value: 100}}}, route: [{destination: {host: web}}]}
