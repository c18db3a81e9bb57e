about: source.namespace.
calls:
- client http://web.shop/
- guest http://web.shop/
- plain http://web.shop/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-when-namespace, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{when: [{key: source.namespace, values: [shop]}]}]}
