about: TLS origination in the egress gateway presents a certificate.
calls:
- client http://out-mutual.example.com/ differs=gateway-headers
- plain https://out-mutual.example.com/ via=egress.istio-system
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: egress-mutual, namespace: shop}
spec:
  hosts: [out-mutual.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP}, {number: 9443, name: https, protocol: HTTPS}]
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: egress-mutual, namespace: shop}
spec:
  selector: {istio: egressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [out-mutual.example.com]
    tls: {mode: ISTIO_MUTUAL}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: egress-mutual, namespace: shop}
spec:
  host: egress.istio-system.svc.cluster.local
  subsets: [{name: mutual, trafficPolicy: {tls: {mode: ISTIO_MUTUAL, sni: out-mutual.example.com}}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: egress-mutual, namespace: shop}
spec:
  hosts: [out-mutual.example.com]
  gateways: [mesh, egress-mutual]
  http:
  - match: [{gateways: [mesh], port: 80}]
    route: [{destination: {host: egress.istio-system.svc.cluster.local, port: {number: 443}, subset: mutual}}]
  - match: [{gateways: [egress-mutual], port: 443}]
    route: [{destination: {host: out-mutual.example.com, port: {number: 9443}}}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: egress-mutual, namespace: istio-system}
spec:
  host: out-mutual.example.com
  trafficPolicy:
    portLevelSettings:
    - {port: {number: 9443}, tls: {mode: MUTUAL, credentialName: partner, sni: out-mutual.example.com}}
