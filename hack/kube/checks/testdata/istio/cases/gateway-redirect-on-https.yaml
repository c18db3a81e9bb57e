about: httpsRedirect on an HTTPS server does nothing.
calls:
- plain https://again.example.com/ via=ingress.istio-system
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-redirect-on-https, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [again.example.com]
    tls: {mode: SIMPLE, credentialName: gateway, httpsRedirect: true}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-redirect-on-https, namespace: shop}
spec:
  hosts: [again.example.com]
  gateways: [gateway-redirect-on-https]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
