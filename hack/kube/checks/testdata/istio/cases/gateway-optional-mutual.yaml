about: OPTIONAL_MUTUAL verifies a certificate if there is one.
calls:
- plain https://maybe.example.com/ via=ingress.istio-system
- plain https://maybe.example.com/ via=ingress.istio-system cert=impostor
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-optional-mutual, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [maybe.example.com]
    tls: {mode: OPTIONAL_MUTUAL, credentialName: gateway}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-optional-mutual, namespace: shop}
spec:
  hosts: [maybe.example.com]
  gateways: [gateway-optional-mutual]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
