about: Of two VirtualServices for a host, the older applies.
calls:
- client http://web/a
- client http://web/b
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: a-older, namespace: shop}
spec: {hosts: [web], http: [{match: [{uri: {prefix: /a}}], route: [{destination: {host: web}}]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: b-newer, namespace: shop}
spec:
  hosts: [web]
  http: [{route: [{destination: {host: guest.other.svc.cluster.local, port: {number: 80}}}]}]
