about: Under ALLOW_ANY an entry's other ports stay open.
calls:
- client http://api.example.com/
- client tcp://api.example.com:7000
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-unlisted-port, namespace: shop}
spec:
  hosts: [api.example.com]
  resolution: DNS_ROUND_ROBIN
  ports: [{number: 80, name: http, protocol: HTTP}]
