about: A gRPC method.
calls:
- client grpc://web:9090/shop.Cart/Get
- client grpc://web:9090/shop.Cart/Set
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-grpc-method, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{to: [{operation: {paths: [/shop.Cart/Get], methods: [POST]}}]}]
