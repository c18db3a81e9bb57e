about: A TCP route leads to an HTTP port of a pod with a sidecar.
calls:
- plain https://bytes.example.com/ via=ingress.istio-system differs=tcp-route-to-http-port
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-tcp-to-http-port, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 443, name: tls, protocol: TLS}
    hosts: [bytes.example.com]
    tls: {mode: SIMPLE, credentialName: gateway}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-tcp-to-http-port, namespace: shop}
spec:
  hosts: [bytes.example.com]
  gateways: [gateway-tcp-to-http-port]
  tcp: [{route: [{destination: {host: web, port: {number: 80}}}]}]
