about: A token in a cookie.
calls:
- client http://web/ cookie:session=$alice
- client http://web/ cookie:session=$forged
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-from-cookie, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  jwtRules: [{issuer: login, jwks: '$jwks', fromCookies: [session]}]
