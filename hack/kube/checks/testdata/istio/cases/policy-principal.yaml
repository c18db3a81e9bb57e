about: One principal.
calls:
- client http://web.shop/
- guest http://web.shop/
- plain http://web.shop/
- client tcp://web.shop:7000
- guest tcp://web.shop:7000
- plain tcp://web.shop:7000
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-principal, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/client]}}]}]
