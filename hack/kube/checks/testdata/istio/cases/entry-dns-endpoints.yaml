about: Endpoints by name.
calls:
- client http://front.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-dns-endpoints, namespace: shop}
spec:
  hosts: [front.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8081}]
  endpoints: [{address: back.example.com}]
