about: A server admits the routes of one namespace.
calls:
- plain http://a.example.org/ via=ingress.istio-system
- plain http://b.example.org/ via=ingress.istio-system
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: shared, namespace: istio-system}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [other/*.example.org]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-namespace-hosts, namespace: shop}
spec:
  hosts: [a.example.org]
  gateways: [istio-system/shared]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-namespace-hosts, namespace: other}
spec:
  hosts: [b.example.org]
  gateways: [istio-system/shared]
  http: [{route: [{destination: {host: guest, port: {number: 80}}}]}]
