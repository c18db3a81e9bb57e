about: HTTP leaves through the egress gateway.
calls:
- client http://out.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: egress-http, namespace: shop}
spec: {hosts: [out.example.com], resolution: DNS, ports: [{number: 80, name: http, protocol: HTTP}]}
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: egress-http, namespace: shop}
spec:
  selector: {istio: egressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [out.example.com]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: egress-http, namespace: shop}
spec:
  hosts: [out.example.com]
  gateways: [mesh, egress-http]
  http:
  - match: [{gateways: [mesh]}]
    route: [{destination: {host: egress.istio-system.svc.cluster.local, port: {number: 80}}}]
  - {headers: {request: {set: {x-via: egress}}}, route: [{destination: {host: out.example.com}}]}
