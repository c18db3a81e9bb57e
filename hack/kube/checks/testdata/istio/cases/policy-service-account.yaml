about: Service accounts, with and without a namespace.
calls:
- client http://web.shop/
- guest http://web.shop/
- plain http://web.shop/
- web http://web.shop/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-service-account, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{from: [{source: {serviceAccounts: [other/guest, web]}}]}]
