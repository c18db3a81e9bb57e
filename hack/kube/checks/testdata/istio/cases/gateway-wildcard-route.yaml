about: An exact host does not fall back to a wildcard.
calls:
- plain http://one.example.com/a via=ingress.istio-system
- plain http://one.example.com/b via=ingress.istio-system
- plain http://two.example.com/ via=ingress.istio-system
- plain http://two.example.org/ via=ingress.istio-system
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
metadata: {name: a-any, namespace: shop}
spec:
  hosts: ['*']
  gateways: [plain-http]
  http: [{route: [{destination: {host: guest.other.svc.cluster.local, port: {number: 80}}}]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: b-one, namespace: shop}
spec:
  hosts: [one.example.com]
  gateways: [plain-http]
  http: [{match: [{uri: {prefix: /a}}], route: [{destination: {host: web, port: {number: 80}}}]}]
