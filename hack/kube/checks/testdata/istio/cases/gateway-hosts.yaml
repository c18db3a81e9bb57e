about: A gateway routes by Host, with any port and case.
calls:
- plain http://a.example.com/ via=ingress.istio-system
- plain http://A.example.com:81/ via=ingress.istio-system:80
- plain http://b.example.com/ via=ingress.istio-system
- plain h2c://a.example.com/ via=ingress.istio-system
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
metadata: {name: gateway-hosts, namespace: shop}
spec:
  hosts: [a.example.com]
  gateways: [plain-http]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
