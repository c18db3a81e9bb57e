about: A rewrite of the Host.
calls:
- client http://web/ differs=proxy-headers
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-rewrite-authority, namespace: shop}
spec: {hosts: [web], http: [{rewrite: {authority: inner.example.org}, route: [{destination: {host: web}}]}]}
