about: An egress listener on loopback.
calls:
- client http://web:80/ via=127.0.0.1:3128 differs=rejected-field
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: sidecar-http-proxy, namespace: shop}
spec:
  workloadSelector: {labels: {app: client}}
  egress:
  - port: {number: 3128, name: proxy, protocol: HTTP_PROXY}
    bind: 127.0.0.1
    captureMode: NONE
    hosts: [./*]
  - {hosts: ['*/*']}
