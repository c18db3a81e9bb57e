about: A header condition.
calls:
- client http://web.shop/ x-team:red
- client http://web.shop/ x-team:blues
- client http://web.shop/ x-team:RED
- client http://web.shop/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-header, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{when: [{key: 'request.headers[X-Team]', values: [red, blue*]}]}]
