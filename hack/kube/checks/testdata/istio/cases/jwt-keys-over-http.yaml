about: The keys are fetched from an external host without TLS.
calls:
- client http://web/ jwt=$alice differs=rejected-field
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-keys-over-http, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules: [{issuer: login, jwksUri: 'http://keys.example.com/?body=$escapedJWKS'}]
