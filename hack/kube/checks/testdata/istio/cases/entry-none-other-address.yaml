about: Resolution NONE with an address that is not the name's.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client http://none.example.com/ via=$plain differs=entry-resolves-name
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-none-other-address, namespace: shop}
spec: {hosts: [none.example.com], ports: [{number: 80, name: http, protocol: HTTP}]}
