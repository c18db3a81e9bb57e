about: MUTUAL demands a certificate of the CA.
calls:
- plain https://b2b.example.com/ via=ingress.istio-system cert=partner
- plain https://b2b.example.com/ via=ingress.istio-system cert=impostor
- plain https://b2b.example.com/ via=ingress.istio-system
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-mutual, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [b2b.example.com]
    tls: {mode: MUTUAL, credentialName: gateway}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-mutual, namespace: shop}
spec:
  hosts: [b2b.example.com]
  gateways: [gateway-mutual]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
