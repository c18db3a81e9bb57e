about: TLS origination in a sidecar sends an SNI that the certificate lacks.
calls:
- client http://other-sni.example.com/ differs=sni-is-verified
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: originate-other-sni, namespace: shop}
spec:
  hosts: [other-sni.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 443}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: originate-other-sni, namespace: shop}
spec:
  host: other-sni.example.com
  workloadSelector: {matchLabels: {app: client}}
  trafficPolicy: {tls: {mode: SIMPLE, credentialName: ca, sni: a.example.org}}
