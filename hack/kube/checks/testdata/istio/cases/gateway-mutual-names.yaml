about: subjectAltNames limits the clients.
calls:
- plain https://names.example.com/ via=ingress.istio-system cert=partner
- plain https://names.example.com/ via=ingress.istio-system cert=server
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-mutual-names, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [names.example.com]
    tls: {mode: MUTUAL, credentialName: gateway, subjectAltNames: [partner.example.org]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-mutual-names, namespace: shop}
spec:
  hosts: [names.example.com]
  gateways: [gateway-mutual-names]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
