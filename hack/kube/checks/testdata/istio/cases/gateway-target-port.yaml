about: A server names the pod's port.
calls:
- plain http://target.example.org/ via=ingress.istio-system
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-target-port, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: [target.example.org]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-target-port, namespace: shop}
spec:
  hosts: [target.example.org]
  gateways: [gateway-target-port]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
