about: A route by a header that holds a claim.
calls:
- plain http://sub.example.com/ via=ingress.istio-system jwt=$alice
- plain http://sub.example.com/ via=ingress.istio-system jwt=$bob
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
metadata: {name: gateway-claim-header-route, namespace: istio-system}
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  jwtRules: [{issuer: login, jwks: '$jwks', outputClaimToHeaders: [{header: x-sub, claim: sub}]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-claim-header-route, namespace: shop}
spec:
  hosts: [sub.example.com]
  gateways: [plain-http]
  http:
  - {match: [{headers: {x-sub: {exact: alice}}}], route: [{destination: {host: web, port: {number: 80}}}]}
