about: TLS origination in the egress gateway fails without its Secret.
calls:
- client http://out-no-secret.example.com/
- plain https://out-no-secret.example.com/ via=egress.istio-system
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: egress-no-secret, namespace: shop}
spec:
  hosts: [out-no-secret.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP}, {number: 9443, name: https, protocol: HTTPS}]
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: egress-no-secret, namespace: shop}
spec:
  selector: {istio: egressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [out-no-secret.example.com]
    tls: {mode: ISTIO_MUTUAL}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: egress-no-secret, namespace: shop}
spec:
  host: egress.istio-system.svc.cluster.local
  subsets: [{name: nosecret, trafficPolicy: {tls: {mode: ISTIO_MUTUAL, sni: out-no-secret.example.com}}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: egress-no-secret, namespace: shop}
spec:
  hosts: [out-no-secret.example.com]
  gateways: [mesh, egress-no-secret]
  http:
  - match: [{gateways: [mesh], port: 80}]
    route:
    - {destination: {host: egress.istio-system.svc.cluster.local, port: {number: 443}, subset: nosecret}}
  - match: [{gateways: [egress-no-secret], port: 443}]
    route: [{destination: {host: out-no-secret.example.com, port: {number: 9443}}}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: egress-no-secret, namespace: istio-system}
spec:
  host: out-no-secret.example.com
  trafficPolicy: {portLevelSettings: [{port: {number: 9443}, tls: {mode: MUTUAL, credentialName: none}}]}
