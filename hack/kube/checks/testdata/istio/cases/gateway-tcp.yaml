about: A TCP port.
calls:
- plain silent://ingress.istio-system:31400
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-tcp, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 31400, name: tcp, protocol: TCP}, hosts: ['*']}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-tcp, namespace: shop}
spec:
  hosts: ['*']
  gateways: [gateway-tcp]
  tcp: [{match: [{port: 31400}], route: [{destination: {host: web, port: {number: 7001}}}]}]
