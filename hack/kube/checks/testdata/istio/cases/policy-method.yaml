about: An ALLOW with an HTTP field denies TCP.
calls:
- client http://web.shop/
- client POST http://web.shop/
- client tcp://web.shop:7000
- client http://web:8081/
- client tcp://web:7002
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-method, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{to: [{operation: {methods: [GET]}}]}]}
