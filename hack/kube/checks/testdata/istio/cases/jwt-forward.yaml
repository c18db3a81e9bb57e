about: The token is forwarded.
calls:
- client http://web/ jwt=$alice
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-forward, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules: [{issuer: login, jwks: '$jwks', forwardOriginalToken: true}]
