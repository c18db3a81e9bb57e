about: A route that is not exported to the gateway's pods.
calls:
- plain http://private.example.com/ via=ingress.istio-system differs=route-export-at-gateway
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
metadata: {name: gateway-private-route, namespace: shop}
spec:
  hosts: [private.example.com]
  exportTo: [.]
  gateways: [plain-http]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
