about: TLS origination applies at the server's real address.
calls:
- client http://pay.example.com/ via=$external
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: host-tls-origination, namespace: shop}
spec:
  hosts: [pay.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 443}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: host-tls-origination, namespace: shop}
spec:
  host: pay.example.com
  trafficPolicy: {tls: {mode: SIMPLE, insecureSkipVerify: true, sni: pay.example.com}}
