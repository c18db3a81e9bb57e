about: The application learns the certificate of a gateway's client.
calls:
- plain https://who.example.com/ via=ingress.istio-system cert=partner differs=client-certificate-at-gateway
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-mutual-header, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [who.example.com]
    tls: {mode: MUTUAL, credentialName: gateway}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-mutual-header, namespace: shop}
spec:
  hosts: [who.example.com]
  gateways: [gateway-mutual-header]
  http:
  - match: [{headers: {x-forwarded-client-cert: {regex: .*CN=partner.*}}}]
    route: [{destination: {host: web, port: {number: 80}}}]
