about: A token in the query.
calls:
- client http://web/?token=$alice&a=1
- client http://web/?token=$forged
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-from-parameter, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, jwtRules: [{issuer: login, jwks: '$jwks', fromParams: [token]}]}
