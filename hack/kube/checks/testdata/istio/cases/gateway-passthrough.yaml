about: TLS passthrough.
calls:
- plain https://pass.example.com/ via=ingress.istio-system
- plain https://b.example.org/ via=ingress.istio-system
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-passthrough, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - {port: {number: 443, name: https, protocol: HTTPS}, hosts: [pass.example.com], tls: {mode: PASSTHROUGH}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-passthrough, namespace: shop}
spec:
  hosts: [pass.example.com]
  gateways: [gateway-passthrough]
  tls: [{match: [{sniHosts: [pass.example.com]}], route: [{destination: {host: web, port: {number: 443}}}]}]
