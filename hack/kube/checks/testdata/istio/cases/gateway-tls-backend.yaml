about: A gateway uses TLS with a Service.
calls:
- plain http://backend.example.com/ via=ingress.istio-system differs=default-sni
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
metadata: {name: gateway-tls-backend, namespace: shop}
spec:
  hosts: [backend.example.com]
  gateways: [plain-http]
  http: [{route: [{destination: {host: web, port: {number: 443}}}]}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: gateway-tls-backend, namespace: istio-system}
spec:
  host: web.shop.svc.cluster.local
  exportTo: [.]
  trafficPolicy: {portLevelSettings: [{port: {number: 443}, tls: {mode: SIMPLE, insecureSkipVerify: true}}]}
