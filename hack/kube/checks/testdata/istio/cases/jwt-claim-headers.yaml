about: Claims in headers.
calls:
- client http://web/ jwt=$alice x-sub:forged
- client http://web/ jwt=$bob
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-claim-headers, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules:
  - issuer: login
    jwks: '$jwks'
    outputClaimToHeaders: [{header: x-sub, claim: sub}, {header: x-org, claim: org.id}]
