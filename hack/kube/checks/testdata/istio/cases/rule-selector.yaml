about: A rule for some clients.
calls:
- client http://guest.other/
- web http://guest.other/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-selector, namespace: shop}
spec:
  host: guest.other.svc.cluster.local
  workloadSelector: {matchLabels: {app: client}}
  trafficPolicy: {tls: {mode: DISABLE}}
