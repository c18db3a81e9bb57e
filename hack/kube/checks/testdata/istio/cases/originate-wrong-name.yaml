about: TLS origination in a sidecar checks subjectAltNames.
calls:
- client http://wrong-name.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: originate-wrong-name, namespace: shop}
spec:
  hosts: [wrong-name.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 443}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: originate-wrong-name, namespace: shop}
spec:
  host: wrong-name.example.com
  workloadSelector: {matchLabels: {app: client}}
  trafficPolicy: {tls: {mode: SIMPLE, credentialName: ca, subjectAltNames: [a.example.org]}}
