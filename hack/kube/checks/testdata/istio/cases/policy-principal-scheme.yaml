about: A principal with a scheme.
calls:
- client http://web.shop/ differs=rejected-field
- guest http://web.shop/ differs=rejected-field
- plain http://web.shop/ differs=rejected-field
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-principal-scheme, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{from: [{source: {principals: ['spiffe://cluster.local/ns/shop/sa/client']}}]}]
