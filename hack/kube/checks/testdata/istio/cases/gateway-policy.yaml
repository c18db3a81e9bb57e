about: A policy at a gateway, by address, host and the pod's port.
calls:
- plain http://open.example.com/ via=ingress.istio-system
- plain http://staff.example.com/ via=ingress.istio-system x-forwarded-for:192.0.2.1
- plain http://staff.example.com:80/ via=ingress.istio-system differs=stricter-deny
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
metadata: {name: gateway-policy, namespace: shop}
spec:
  hosts: [open.example.com, staff.example.com]
  gateways: [plain-http]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: gateway-policy, namespace: istio-system}
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  action: DENY
  rules:
  - from: [{source: {remoteIpBlocks: [$plain]}}]
    to: [{operation: {hosts: [staff.example.com], ports: ['8080']}}]
