about: TLS origination in a sidecar presents a certificate.
calls:
- client http://mutual.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: originate-mutual, namespace: shop}
spec:
  hosts: [mutual.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 9443}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: originate-mutual, namespace: shop}
spec:
  host: mutual.example.com
  workloadSelector: {matchLabels: {app: client}}
  trafficPolicy: {tls: {mode: MUTUAL, credentialName: partner, sni: mutual.example.com}}
