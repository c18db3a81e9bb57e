about: defaultServiceExportTo limits Services and entries.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}, defaultServiceExportTo: [.]}
calls:
- client https://mine.example.com/
- guest https://mine.example.com/
- guest tcp://web.shop:7000
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-default-export, namespace: shop}
spec: {hosts: [mine.example.com], resolution: DNS, ports: [{number: 443, name: tls, protocol: TLS}]}
