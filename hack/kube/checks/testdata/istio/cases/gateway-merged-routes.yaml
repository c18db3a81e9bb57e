about: VirtualServices for one host are merged, and the catch-all goes last.
calls:
- plain http://merged.example.com/a via=ingress.istio-system differs=shadowed-at-gateway
- plain http://merged.example.com/b via=ingress.istio-system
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
metadata: {name: a-rest, namespace: shop}
spec:
  hosts: [merged.example.com]
  gateways: [plain-http]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: b-part, namespace: other}
spec:
  hosts: [merged.example.com]
  gateways: [shop/plain-http]
  http: [{match: [{uri: {prefix: /a}}], route: [{destination: {host: guest, port: {number: 80}}}]}]
