about: TLS origination in a sidecar uses the system's CAs by default.
calls:
- client http://system-ca.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: originate-system-ca, namespace: shop}
spec:
  hosts: [system-ca.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 443}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: originate-system-ca, namespace: shop}
spec:
  host: system-ca.example.com
  workloadSelector: {matchLabels: {app: client}}
  trafficPolicy: {tls: {mode: SIMPLE}}
