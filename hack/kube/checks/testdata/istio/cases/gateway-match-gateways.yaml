about: One VirtualService routes differently at the gateway.
calls:
- plain http://dual.example.com/ via=ingress.istio-system
- client http://web/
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
metadata: {name: gateway-match-gateways, namespace: shop}
spec:
  hosts: [web, dual.example.com]
  gateways: [plain-http, mesh]
  http:
  - match: [{gateways: [plain-http], port: 80}]
    route: [{destination: {host: guest.other.svc.cluster.local, port: {number: 80}}}]
  - {route: [{destination: {host: web}}]}
