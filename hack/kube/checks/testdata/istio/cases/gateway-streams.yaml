about: gRPC and WebSockets pass a gateway.
calls:
- plain grpc://streams.example.com/shop.Cart/Get via=ingress.istio-system
- plain http://streams.example.com/ via=ingress.istio-system connection:upgrade upgrade:websocket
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
metadata: {name: gateway-streams, namespace: shop}
spec:
  hosts: [streams.example.com]
  gateways: [plain-http]
  http:
  - {match: [{uri: {prefix: /shop.}}], route: [{destination: {host: web, port: {number: 9090}}}]}
  - {route: [{destination: {host: web, port: {number: 80}}}]}
