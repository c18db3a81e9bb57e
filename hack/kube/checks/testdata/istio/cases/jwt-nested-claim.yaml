about: A nested claim.
calls:
- client http://web.shop/ jwt=$alice
- client http://web.shop/ jwt=$bob
- client http://web.shop/
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: login, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, jwtRules: [{issuer: login, jwks: '$jwks'}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: jwt-nested-claim, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{when: [{key: 'request.auth.claims[org][id]', values: [one]}]}]
