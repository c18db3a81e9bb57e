about: Subsets select an entry's endpoints.
calls:
- client http://sets.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-subsets, namespace: shop}
spec:
  hosts: [sets.example.com]
  resolution: STATIC
  ports: [{number: 80, name: http, protocol: HTTP}]
  endpoints:
  - {address: $external, labels: {set: a}}
  - {address: $second, labels: {set: b}, ports: {http: 8090}}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: entry-subsets, namespace: shop}
spec: {host: sets.example.com, subsets: [{name: b, labels: {set: b}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: entry-subsets, namespace: shop}
spec: {hosts: [sets.example.com], http: [{route: [{destination: {host: sets.example.com, subset: b}}]}]}
