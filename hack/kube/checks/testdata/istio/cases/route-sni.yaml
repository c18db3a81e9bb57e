about: A TLS route by SNI.
calls:
- client https://a.example.com/
- client https://b.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: route-sni, namespace: shop}
spec:
  hosts: [a.example.com, b.example.com]
  resolution: DNS
  ports: [{number: 443, name: tls, protocol: TLS}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-sni, namespace: shop}
spec:
  hosts: [a.example.com]
  tls: [{match: [{sniHosts: [a.example.com]}], route: [{destination: {host: web, port: {number: 443}}}]}]
