about: The keys are fetched from a Service.
calls:
- client http://web/ jwt=$alice
- client http://web/ jwt=$forged
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-fetched-keys, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules: [{issuer: login, jwksUri: 'http://plain.outside.svc.cluster.local/?body=$escapedJWKS'}]
