about: TLS origination in a sidecar fails without its Secret.
calls:
- client http://no-secret.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: originate-no-secret, namespace: shop}
spec:
  hosts: [no-secret.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 9443}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: originate-no-secret, namespace: shop}
spec:
  host: no-secret.example.com
  workloadSelector: {matchLabels: {app: client}}
  trafficPolicy: {tls: {mode: MUTUAL, credentialName: none}}
