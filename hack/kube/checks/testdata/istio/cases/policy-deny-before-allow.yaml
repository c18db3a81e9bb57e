about: DENY takes precedence, and ALLOW policies add up.
calls:
- client http://web/a
- client http://web/b
- client http://web/c
- client http://web/admin
- client http://reviews/a
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: allow-a, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{to: [{operation: {paths: [/a*]}}]}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: allow-b, namespace: shop}
spec: {rules: [{to: [{operation: {paths: [/b]}}]}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-deny-before-allow, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]}
