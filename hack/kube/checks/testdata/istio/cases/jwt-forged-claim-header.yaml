about: A claim's header without a token.
calls:
- client http://web/ x-sub:forged
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-forged-claim-header, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules: [{issuer: login, jwks: '$jwks', outputClaimToHeaders: [{header: x-sub, claim: sub}]}]
