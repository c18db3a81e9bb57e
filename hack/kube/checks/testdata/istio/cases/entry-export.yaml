about: exportTo limits an entry.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client https://mine.example.com/
- guest https://mine.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-export, namespace: shop}
spec:
  hosts: [mine.example.com]
  exportTo: [.]
  resolution: DNS
  ports: [{number: 443, name: tls, protocol: TLS}]
