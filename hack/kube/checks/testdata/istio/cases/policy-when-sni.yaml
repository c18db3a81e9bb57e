about: connection.sni between sidecars.
calls:
- client http://web.shop/
- guest http://web.shop/
- plain http://web.shop/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-when-sni, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{when: [{key: connection.sni, values: ['*.web.shop.svc.cluster.local']}]}]
