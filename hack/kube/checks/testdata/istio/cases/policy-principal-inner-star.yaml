about: A star inside a principal.
calls:
- client http://web.shop/ differs=rejected-field
- guest http://web.shop/ differs=rejected-field
- plain http://web.shop/ differs=rejected-field
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-principal-inner-star, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{from: [{source: {principals: [cluster.local/ns/*/sa/client]}}]}]
