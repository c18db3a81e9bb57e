about: A mirror.
calls:
- client http://web/?remember
- client http://guest.other/?recall
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-mirror, namespace: shop}
spec:
  hosts: [web]
  http: [{mirror: {host: guest.other.svc.cluster.local}, route: [{destination: {host: web}}]}]
