about: TLS origination in the egress gateway follows a tenant's rule.
calls:
- client http://out-tenant.example.com/ differs=gateway-credential
- plain https://out-tenant.example.com/ via=egress.istio-system
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: egress-tenant-rule, namespace: shop}
spec:
  hosts: [out-tenant.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP}, {number: 9443, name: https, protocol: HTTPS}]
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: egress-tenant-rule, namespace: shop}
spec:
  selector: {istio: egressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [out-tenant.example.com]
    tls: {mode: ISTIO_MUTUAL}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: egress-tenant-rule, namespace: shop}
spec:
  host: egress.istio-system.svc.cluster.local
  subsets: [{name: mutual, trafficPolicy: {tls: {mode: ISTIO_MUTUAL, sni: out-tenant.example.com}}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: egress-tenant-rule, namespace: shop}
spec:
  hosts: [out-tenant.example.com]
  gateways: [mesh, egress-tenant-rule]
  http:
  - match: [{gateways: [mesh], port: 80}]
    route: [{destination: {host: egress.istio-system.svc.cluster.local, port: {number: 443}, subset: mutual}}]
  - match: [{gateways: [egress-tenant-rule], port: 443}]
    route: [{destination: {host: out-tenant.example.com, port: {number: 9443}}}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: tenant-key, namespace: shop}
spec:
  host: out-tenant.example.com
  trafficPolicy:
    portLevelSettings:
    - {port: {number: 9443}, tls: {mode: MUTUAL, credentialName: partner, sni: out-tenant.example.com}}
