about: A TCP route for a range.
calls:
- client tcp://$second:7000 differs=range-without-routes
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-range-route, namespace: shop}
spec: {hosts: [range.example.com], addresses: [$second/31], ports: [{number: 7000, name: tcp, protocol: TCP}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: entry-range-route, namespace: shop}
spec: {hosts: [range.example.com], tcp: [{route: [{destination: {host: web, port: {number: 7000}}}]}]}
