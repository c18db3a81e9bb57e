about: Several mirrors, one of them off.
calls:
- client http://web/?remember
- client http://guest.other/?recall
- client http://plain.outside/?recall
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-mirrors, namespace: shop}
spec:
  hosts: [web]
  http:
  - mirrors:
    - {destination: {host: guest.other.svc.cluster.local}, percentage: {value: 0}}
    - {destination: {host: plain.outside.svc.cluster.local, port: {number: 80}}}
    route: [{destination: {host: web}}]
