about: The older VirtualService has no route for a port.
calls:
- client http://web/ differs=second-virtual-service
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: a-older, namespace: shop}
spec: {hosts: [web], http: [{match: [{port: 9090}], route: [{destination: {host: web}}]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: b-newer, namespace: shop}
spec:
  hosts: [web]
  http: [{route: [{destination: {host: guest.other.svc.cluster.local, port: {number: 80}}}]}]
