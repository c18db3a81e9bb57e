about: Static endpoints with their own ports.
calls:
- client http://static.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-static, namespace: shop}
spec:
  hosts: [static.example.com]
  resolution: STATIC
  ports: [{number: 80, name: http, protocol: HTTP}]
  endpoints: [{address: $second, ports: {http: 8090}}]
