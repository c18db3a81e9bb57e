about: An empty DENY rule denies everything.
calls:
- client http://web.shop/
- guest http://web.shop/
- plain http://web.shop/
- client tcp://web.shop:7000
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-deny-all, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, action: DENY, rules: [{}]}
