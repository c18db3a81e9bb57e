about: A delegate in another namespace.
calls:
- client http://web/a/b
- client http://web/a/c
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-delegate, namespace: shop}
spec:
  hosts: [web]
  http:
  - {match: [{uri: {prefix: /a}}], delegate: {name: part, namespace: other}}
  - {route: [{destination: {host: web}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: part, namespace: other}
spec: {http: [{match: [{uri: {prefix: /a/b}}], route: [{destination: {host: guest, port: {number: 80}}}]}]}
