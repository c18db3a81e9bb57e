about: A route by a claim.
calls:
- plain http://claims.example.com/ via=ingress.istio-system jwt=$alice
- plain http://claims.example.com/ via=ingress.istio-system jwt=$bob
- plain http://claims.example.com/ via=ingress.istio-system jwt=$forged
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: plain-http, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*.example.com']}]
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: gateway-claim-route, namespace: istio-system}
spec: {selector: {matchLabels: {istio: ingressgateway}}, jwtRules: [{issuer: login, jwks: '$jwks'}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-claim-route, namespace: shop}
spec:
  hosts: [claims.example.com]
  gateways: [plain-http]
  http:
  - match: [{headers: {'@request.auth.claims.groups': {exact: admin}}}]
    route: [{destination: {host: web, port: {number: 80}}}]
