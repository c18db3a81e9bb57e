about: credentialName without a workloadSelector, in a sidecar.
calls:
- client http://all.example.com/ differs=credential-without-selector
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: originate-no-selector, namespace: shop}
spec: {hosts: [all.example.com], resolution: DNS, ports: [{number: 80, name: http, protocol: HTTP}]}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: originate-no-selector, namespace: shop}
spec: {host: all.example.com, trafficPolicy: {tls: {mode: SIMPLE, credentialName: ca}}}
