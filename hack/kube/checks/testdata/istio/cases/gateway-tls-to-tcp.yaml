about: TLS termination with a TCP route.
calls:
- plain https://raw.example.com/ via=ingress.istio-system
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-tls-to-tcp, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 443, name: tls, protocol: TLS}
    hosts: [raw.example.com]
    tls: {mode: SIMPLE, credentialName: gateway}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-tls-to-tcp, namespace: shop}
spec:
  hosts: [raw.example.com]
  gateways: [gateway-tls-to-tcp]
  tcp: [{route: [{destination: {host: plain.outside.svc.cluster.local, port: {number: 80}}}]}]
