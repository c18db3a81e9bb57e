about: A wildcard host.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client http://a.cdn.example.com/
- client https://a.b.cdn.example.com/
- client https://cdn.example.com/
- client https://a.cdn.example.com/ via=$external
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-wildcard, namespace: shop}
spec:
  hosts: ['*.cdn.example.com']
  ports: [{number: 80, name: http, protocol: HTTP}, {number: 443, name: tls, protocol: TLS}]
