about: Wildcards in namespaces.
calls:
- client http://web.shop/
- guest http://web.shop/
- plain http://web.shop/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-namespace-wildcards, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{from: [{source: {namespaces: [sh*, '*side']}}]}]}
