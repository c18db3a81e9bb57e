about: A TCP route on a port that declares no protocol.
calls:
- client tcp://web:7002
- client http://web:8081/ differs=tcp-route-gets-http
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-tcp-undeclared, namespace: shop}
spec:
  hosts: [web]
  tcp:
  - match: [{port: 7002}, {port: 8081}]
    route: [{destination: {host: plain.outside.svc.cluster.local, port: {number: 7000}}}]
