about: notPorts.
calls:
- client http://web.shop/
- client tcp://web.shop:7000
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-not-ports, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, action: DENY, rules: [{to: [{operation: {notPorts: ['8080']}}]}]}
