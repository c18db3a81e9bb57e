about: An empty rule allows everything.
calls:
- client http://web.shop/
- guest http://web.shop/
- plain http://web.shop/
- client tcp://web:7002
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-allow-all, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{}]}
