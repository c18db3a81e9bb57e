about: notIpBlocks.
calls:
- client http://web.shop/
- guest http://web.shop/
- plain http://web.shop/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-not-address, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: DENY
  rules: [{from: [{source: {notIpBlocks: [$client]}}]}]
