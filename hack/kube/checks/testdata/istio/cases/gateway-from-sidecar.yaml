about: A client with a sidecar calls a gateway.
calls:
- client http://inside.example.com/ via=ingress.istio-system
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
metadata: {name: gateway-from-sidecar, namespace: shop}
spec:
  hosts: [inside.example.com]
  gateways: [plain-http]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
