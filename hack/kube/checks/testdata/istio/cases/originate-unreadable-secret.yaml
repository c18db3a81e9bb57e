about: A sidecar gets no Secret that its service account may not read.
calls:
- guest http://unread.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: originate-unreadable-secret, namespace: other}
spec:
  hosts: [unread.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 9443}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: originate-unreadable-secret, namespace: other}
spec:
  host: unread.example.com
  workloadSelector: {matchLabels: {app: guest}}
  trafficPolicy: {tls: {mode: MUTUAL, credentialName: partner}}
