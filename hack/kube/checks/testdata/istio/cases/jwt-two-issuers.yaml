about: Two issuers.
calls:
- client http://web/ jwt=$alice
- client http://web/ jwt=$carol
- client http://web/?access_token=$forged jwt=$carol
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-two-issuers, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules: [{issuer: login, jwks: '$jwks'}, {issuer: 'https://partner.example.org/id', jwks: '$jwks'}]
