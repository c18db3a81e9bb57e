about: Paths at a gateway.
calls:
- plain http://paths.example.com/old/a via=ingress.istio-system
- plain http://paths.example.com/a//b%2fc/../d via=ingress.istio-system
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
metadata: {name: gateway-paths, namespace: shop}
spec:
  hosts: [paths.example.com]
  gateways: [plain-http]
  http:
  - match: [{uri: {prefix: /old}}]
    rewrite: {uri: /new}
    route: [{destination: {host: web, port: {number: 80}}}]
  - {route: [{destination: {host: web, port: {number: 80}}}]}
