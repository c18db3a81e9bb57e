about: A denied value in a repeated header.
calls:
- client http://web.shop/ x-team:red
- client http://web.shop/ x-team:blue x-team:red
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-deny-repeated-header, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: DENY
  rules: [{when: [{key: 'request.headers[x-team]', values: [red]}]}]
