about: Envoy's headers behind a gateway that sends plaintext.
calls:
- plain http://headers.example.com/ via=ingress.istio-system see=>x-envoy-external-address differs=plaintext-headers
- plain http://headers.example.com/old via=ingress.istio-system differs=plaintext-headers
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: plain-http, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*.example.com']}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gateway-disable-tls, namespace: shop}
spec:
  hosts: [headers.example.com]
  gateways: [plain-http]
  http:
  - {match: [{uri: {prefix: /old}}], rewrite: {uri: /new}, route: [{destination: {host: web, port: {number: 80}}}]}
  - {route: [{destination: {host: web, port: {number: 80}}}]}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: gateway-disable-tls, namespace: shop}
spec: {host: web, trafficPolicy: {tls: {mode: DISABLE}}}
