about: An entry's name with another SNI or Host.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client https://api.example.com/ sni=cdn.example.com differs=name-at-listed-host
- client http://cdn.example.com/ via=api.example.com differs=name-at-listed-host
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-other-sni, namespace: shop}
spec:
  hosts: [api.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP}, {number: 443, name: tls, protocol: TLS}]
