about: Resolution NONE.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client http://none.example.com/
- client https://none.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-none, namespace: shop}
spec:
  hosts: [none.example.com]
  ports: [{number: 80, name: http, protocol: HTTP}, {number: 443, name: tls, protocol: TLS}]
