about: A RequestAuthentication that sets a header, and ports that declare no protocol.
calls:
- client http://web:8081/ jwt=$forged
- client tcp://web:7002 differs=policy-closes-undeclared-port
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: jwt-undeclared-port, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, jwtRules: [{issuer: login, jwks: '$jwks', outputPayloadToHeader: x-payload}]}
