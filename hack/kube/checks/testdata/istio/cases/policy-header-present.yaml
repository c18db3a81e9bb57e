about: A star asks for the header.
calls:
- client http://web.shop/ x-team:red
- 'client http://web.shop/ x-team:'
- client http://web.shop/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-header-present, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{when: [{key: 'request.headers[x-team]', values: ['*']}]}]
