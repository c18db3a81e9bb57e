about: A token in another header.
calls:
- client http://web/ x-token:t=$alice
- client http://web/ x-token:t=$forged
- client http://web/ x-token:$alice
- client http://web/ jwt=$forged
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-from-header, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules: [{issuer: login, jwks: '$jwks', fromHeaders: [{name: x-token, prefix: t=}]}]
