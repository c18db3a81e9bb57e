about: notValues matches an absent header.
calls:
- client http://web.shop/ x-team:red
- client http://web.shop/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-not-header, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: DENY
  rules: [{when: [{key: 'request.headers[x-team]', notValues: [red]}]}]
