about: notHosts.
calls:
- client http://web.shop/
- client http://web/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-not-hosts, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, action: DENY, rules: [{to: [{operation: {notHosts: [web.*]}}]}]}
