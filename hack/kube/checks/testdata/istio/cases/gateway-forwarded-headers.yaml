about: What a gateway does with a client's forwarding headers.
calls:
- plain http://headers.example.com/ via=ingress.istio-system x-forwarded-for:192.0.2.1 x-forwarded-proto:https
- plain http://headers.example.com/ via=ingress.istio-system x-forwarded-host:a x-real-ip:192.0.2.1 x_under:1
- plain http://headers.example.com/ via=ingress.istio-system x-request-id:mine see=>x-request-id,>x-envoy-external-address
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
metadata: {name: gateway-forwarded-headers, namespace: shop}
spec:
  hosts: [headers.example.com]
  gateways: [plain-http]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
