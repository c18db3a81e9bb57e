about: Audiences.
calls:
- client http://web/ jwt=$alice
- client http://web/ jwt=$bob
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-audiences, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, jwtRules: [{issuer: login, jwks: '$jwks', audiences: [shop]}]}
