about: A preflight at a gateway that requires a token.
calls:
- plain OPTIONS http://cors.example.com/ via=ingress.istio-system origin:https://a.test access-control-request-method:PUT differs=cors-before-policy
- plain http://cors.example.com/ via=ingress.istio-system origin:https://a.test differs=cors-before-policy
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: plain-http, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*.example.com']}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-cors-and-policy, namespace: shop}
spec:
  hosts: [cors.example.com]
  gateways: [plain-http]
  http:
  - corsPolicy: {allowOrigins: [{exact: 'https://a.test'}]}
    route: [{destination: {host: web, port: {number: 80}}}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: gateway-cors-and-policy, namespace: istio-system}
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  action: DENY
  rules: [{from: [{source: {notRequestPrincipals: ['*']}}], to: [{operation: {hosts: [cors.example.com]}}]}]
