about: TLS origination in a sidecar skips verification.
calls:
- client http://unverified.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: originate-unverified, namespace: shop}
spec:
  hosts: [unverified.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 443}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: originate-unverified, namespace: shop}
spec:
  host: unverified.example.com
  workloadSelector: {matchLabels: {app: client}}
  trafficPolicy: {tls: {mode: SIMPLE, insecureSkipVerify: true}}
