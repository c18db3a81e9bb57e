about: Ingress listeners lead to other ports.
calls:
- client http://web/
- client tcp://web:7000
- client grpc://web:9090/a/b
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: sidecar-ingress, namespace: shop}
spec:
  workloadSelector: {labels: {app: web}}
  ingress:
  - {port: {number: 8080, name: http, protocol: HTTP}, defaultEndpoint: '127.0.0.1:8070'}
  - {port: {number: 7000, name: tcp, protocol: TCP}, defaultEndpoint: '0.0.0.0:7002'}
