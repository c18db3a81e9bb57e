about: TLS origination in the egress gateway verifies the server with a Secret.
calls:
- client http://out-simple.example.com/ differs=gateway-headers
- plain https://out-simple.example.com/ via=egress.istio-system
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: egress-simple, namespace: shop}
spec:
  hosts: [out-simple.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP}, {number: 443, name: https, protocol: HTTPS}]
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: egress-simple, namespace: shop}
spec:
  selector: {istio: egressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [out-simple.example.com]
    tls: {mode: ISTIO_MUTUAL}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: egress-simple, namespace: shop}
spec:
  host: egress.istio-system.svc.cluster.local
  subsets: [{name: simple, trafficPolicy: {tls: {mode: ISTIO_MUTUAL, sni: out-simple.example.com}}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: egress-simple, namespace: shop}
spec:
  hosts: [out-simple.example.com]
  gateways: [mesh, egress-simple]
  http:
  - match: [{gateways: [mesh], port: 80}]
    route: [{destination: {host: egress.istio-system.svc.cluster.local, port: {number: 443}, subset: simple}}]
  - match: [{gateways: [egress-simple], port: 443}]
    route: [{destination: {host: out-simple.example.com, port: {number: 443}}}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: egress-simple, namespace: istio-system}
spec:
  host: out-simple.example.com
  trafficPolicy:
    portLevelSettings:
    - {port: {number: 443}, tls: {mode: SIMPLE, credentialName: ca, sni: out-simple.example.com}}
