about: TLS origination in a sidecar verifies the server with a Secret.
calls:
- client http://simple.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: originate-simple, namespace: shop}
spec:
  hosts: [simple.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 443}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: originate-simple, namespace: shop}
spec:
  host: simple.example.com
  workloadSelector: {matchLabels: {app: client}}
  trafficPolicy: {tls: {mode: SIMPLE, credentialName: ca, sni: simple.example.com}}
