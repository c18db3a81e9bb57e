about: TLS origination in the egress gateway rejects a server of another CA.
calls:
- client http://out-wrong-ca.example.com/
- plain https://out-wrong-ca.example.com/ via=egress.istio-system
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: egress-wrong-ca, namespace: shop}
spec:
  hosts: [out-wrong-ca.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP}, {number: 443, name: https, protocol: HTTPS}]
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: egress-wrong-ca, namespace: shop}
spec:
  selector: {istio: egressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [out-wrong-ca.example.com]
    tls: {mode: ISTIO_MUTUAL}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: egress-wrong-ca, namespace: shop}
spec:
  host: egress.istio-system.svc.cluster.local
  subsets: [{name: wrongca, trafficPolicy: {tls: {mode: ISTIO_MUTUAL, sni: out-wrong-ca.example.com}}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: egress-wrong-ca, namespace: shop}
spec:
  hosts: [out-wrong-ca.example.com]
  gateways: [mesh, egress-wrong-ca]
  http:
  - match: [{gateways: [mesh], port: 80}]
    route:
    - {destination: {host: egress.istio-system.svc.cluster.local, port: {number: 443}, subset: wrongca}}
  - match: [{gateways: [egress-wrong-ca], port: 443}]
    route: [{destination: {host: out-wrong-ca.example.com, port: {number: 443}}}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: egress-wrong-ca, namespace: istio-system}
spec:
  host: out-wrong-ca.example.com
  trafficPolicy:
    portLevelSettings:
    - {port: {number: 443}, tls: {mode: SIMPLE, credentialName: wrong-ca, sni: out-wrong-ca.example.com}}
