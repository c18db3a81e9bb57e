about: A policy without rules denies everything.
calls:
- client http://web.shop/ see=body
- client tcp://web.shop:7000
- client grpc://web:9090/a/b
- client http://$web:8090/
- client http://guest.other/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-allow-nothing, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, action: ALLOW}
