about: A gateway's route leads to an alias of a ServiceEntry.
calls:
- plain http://remote.example.com/ via=ingress.istio-system
- client http://remote/
---
apiVersion: v1
kind: Service
metadata: {name: remote, namespace: shop}
spec: {type: ExternalName, externalName: api.example.com}
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: service-alias-of-entry, namespace: shop}
spec: {hosts: [api.example.com], resolution: DNS, ports: [{number: 80, name: http, protocol: HTTP}]}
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
metadata: {name: service-alias-of-entry, namespace: shop}
spec:
  hosts: [remote.example.com]
  gateways: [plain-http]
  http: [{route: [{destination: {host: remote, port: {number: 80}}}]}]
