about: A dry run denies nothing.
calls:
- client http://web/
- client tcp://web:7000
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-dry-run, namespace: shop, annotations: {istio.io/dry-run: 'true'}}
spec: {selector: {matchLabels: {app: web}}, action: DENY, rules: [{}]}
