about: spaceDelimitedClaims.
calls:
- client http://web.shop/ jwt=$alice
- client http://web.shop/ jwt=$bob
- client http://web.shop/
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-split-claim, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules: [{issuer: login, jwks: '$jwks', spaceDelimitedClaims: [roles]}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: jwt-split-claim, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{when: [{key: 'request.auth.claims[roles]', values: [pay]}]}]
