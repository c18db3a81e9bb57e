about: TLS leaves through the egress gateway.
calls:
- client https://through.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: egress-passthrough, namespace: shop}
spec:
  hosts: [through.example.com]
  resolution: DNS
  ports: [{number: 443, name: tls, protocol: TLS}, {number: 8443, name: tls-2, protocol: TLS}]
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: egress-passthrough, namespace: shop}
spec:
  selector: {istio: egressgateway}
  servers:
  - {port: {number: 443, name: tls, protocol: TLS}, hosts: [through.example.com], tls: {mode: PASSTHROUGH}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: egress-passthrough, namespace: shop}
spec:
  hosts: [through.example.com]
  gateways: [mesh, egress-passthrough]
  tls:
  - match: [{gateways: [mesh], sniHosts: [through.example.com]}]
    route: [{destination: {host: egress.istio-system.svc.cluster.local, port: {number: 443}}}]
  - match: [{gateways: [egress-passthrough], sniHosts: [through.example.com]}]
    route: [{destination: {host: through.example.com, port: {number: 8443}}}]
