about: Wildcards in request principals.
calls:
- client http://web.shop/ jwt=$alice
- client http://web.shop/ jwt=$bob
- client http://web.shop/
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: login, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, jwtRules: [{issuer: login, jwks: '$jwks'}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: jwt-principal-wildcards, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{from: [{source: {requestPrincipals: [login/*], notRequestPrincipals: ['*ob']}}]}]
