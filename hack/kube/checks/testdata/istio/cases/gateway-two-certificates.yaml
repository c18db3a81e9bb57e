about: SNI selects the certificate and the hosts.
calls:
- plain https://c1.example.com/ via=ingress.istio-system
- plain https://c2.example.com/ via=ingress.istio-system
- plain https://c2.example.com/ via=ingress.istio-system sni=c1.example.com differs=gateway-headers
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-two-certificates, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [c1.example.com]
    tls: {mode: SIMPLE, credentialName: gateway}
  - port: {number: 443, name: https-2, protocol: HTTPS}
    hosts: [c2.example.com]
    tls: {mode: SIMPLE, credentialName: server}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-two-certificates, namespace: shop}
spec:
  hosts: [c1.example.com, c2.example.com]
  gateways: [gateway-two-certificates]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
