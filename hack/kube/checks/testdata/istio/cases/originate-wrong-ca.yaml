about: TLS origination in a sidecar rejects a server of another CA.
calls:
- client http://wrong-ca.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: originate-wrong-ca, namespace: shop}
spec:
  hosts: [wrong-ca.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 443}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: originate-wrong-ca, namespace: shop}
spec:
  host: wrong-ca.example.com
  workloadSelector: {matchLabels: {app: client}}
  trafficPolicy: {tls: {mode: SIMPLE, credentialName: wrong-ca, sni: wrong-ca.example.com}}
