about: TLS termination and the redirect to it.
calls:
- plain https://tls.example.com/ via=ingress.istio-system
- plain http://tls.example.com/a?b via=ingress.istio-system
- plain https://tls.example.com/ via=ingress.istio-system sni=b.example.org
- plain https://b.example.com/ via=ingress.istio-system sni=tls.example.com
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-https, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - {port: {number: 80, name: http, protocol: HTTP}, hosts: [tls.example.com], tls: {httpsRedirect: true}}
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [tls.example.com]
    tls: {mode: SIMPLE, credentialName: gateway}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-https, namespace: shop}
spec:
  hosts: [tls.example.com]
  gateways: [gateway-https]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
