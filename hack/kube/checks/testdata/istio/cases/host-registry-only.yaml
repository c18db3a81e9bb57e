about: Under REGISTRY_ONLY a listed name is reached at any address, and no other name is.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client http://api.example.com/ via=$external
- client https://api.example.com/ via=$external
- client http://api.example.com/ via=$plain
- client https://cdn.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: host-registry-only, namespace: shop}
spec:
  hosts: [api.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP}, {number: 443, name: tls, protocol: TLS}]
