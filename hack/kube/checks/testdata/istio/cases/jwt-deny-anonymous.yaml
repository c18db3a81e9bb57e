about: DENY without a token, except on one path.
calls:
- client http://web.shop/ jwt=$alice
- client http://web.shop/ jwt=$bob
- client http://web.shop/
- client http://web.shop/health
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: login, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, jwtRules: [{issuer: login, jwks: '$jwks'}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: jwt-deny-anonymous, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: DENY
  rules: [{from: [{source: {notRequestPrincipals: ['*']}}], to: [{operation: {notPaths: [/health]}}]}]
