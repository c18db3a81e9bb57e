about: A public host is routed inside the mesh without a ServiceEntry.
calls:
- client http://www.example.com/
- guest http://www.example.com/
- plain http://www.example.com/ via=ingress.istio-system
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
metadata: {name: host-public-in-mesh, namespace: shop}
spec:
  hosts: [www.example.com]
  gateways: [plain-http, mesh]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
