about: A gateway's route leads to an alias of a Service.
calls:
- plain http://alias.example.com/ via=ingress.istio-system
---
apiVersion: v1
kind: Service
metadata: {name: alias, namespace: shop}
spec: {type: ExternalName, externalName: web.shop.svc.cluster.local}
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
metadata: {name: service-alias-at-gateway, namespace: shop}
spec:
  hosts: [alias.example.com]
  gateways: [plain-http]
  http: [{route: [{destination: {host: alias, port: {number: 80}}}]}]
