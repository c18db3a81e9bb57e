about: A route to the pod's own loopback.
calls:
- client http://reviews/ differs=loopback-endpoint
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-loopback-route, namespace: shop}
spec:
  hosts: [self.example.com]
  resolution: STATIC
  endpoints: [{address: 127.0.0.1}]
  ports: [{number: 8070, name: http, protocol: HTTP}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: entry-loopback-route, namespace: shop}
spec: {hosts: [reviews], http: [{route: [{destination: {host: self.example.com, port: {number: 8070}}}]}]}
