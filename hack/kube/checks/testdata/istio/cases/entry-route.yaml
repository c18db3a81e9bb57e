about: A route applies to an external host.
calls:
- client http://slow.example.com/?delay=1s
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-route, namespace: shop}
spec: {hosts: [slow.example.com], resolution: DNS, ports: [{number: 80, name: http, protocol: HTTP}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: entry-route, namespace: shop}
spec: {hosts: [slow.example.com], http: [{timeout: 200ms, route: [{destination: {host: slow.example.com}}]}]}
