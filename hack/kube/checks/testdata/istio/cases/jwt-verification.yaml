about: Bad tokens are rejected, and a missing one is not.
calls:
- client http://web/ jwt=$alice
- client http://web/ jwt=$expired
- client http://web/ jwt=$forged
- client http://web/ jwt=$carol
- client http://web/ jwt=text
- client http://web/ authorization:Basic
- client http://web/?access_token=$forged
- client tcp://web:7000
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-verification, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, jwtRules: [{issuer: login, jwks: '$jwks'}]}
