about: A route by gRPC method.
calls:
- client grpc://web:9090/shop.Cart/Get
- client grpc://web:9090/shop.Cart/Set
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: grpcroute-method, namespace: shop}
spec:
  parentRefs: [{group: '', kind: Service, name: web, port: 9090}]
  rules:
  - {matches: [{method: {service: shop.Cart, method: Get}}], backendRefs: [{name: reviews, port: 9090}]}
  - {backendRefs: [{name: web, port: 9090}]}
