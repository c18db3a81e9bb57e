about: AUDIT denies nothing.
calls:
- client http://web.shop/a
- client http://web.shop/b
- client tcp://web:7002
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-audit, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, action: AUDIT, rules: [{to: [{operation: {paths: [/a]}}]}]}
