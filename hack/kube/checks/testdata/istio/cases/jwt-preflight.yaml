about: A preflight with a bad token.
calls:
- client OPTIONS http://web/ jwt=$forged origin:https://a.test access-control-request-method:PUT
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-preflight, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, jwtRules: [{issuer: login, jwks: '$jwks'}]}
