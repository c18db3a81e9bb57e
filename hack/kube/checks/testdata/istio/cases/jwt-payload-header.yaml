about: The payload in a header.
calls:
- client http://web/ jwt=$bob
- client http://web/ x-payload:forged
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-payload-header, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules: [{issuer: login, jwks: '$jwks', outputPayloadToHeader: x-payload}]
