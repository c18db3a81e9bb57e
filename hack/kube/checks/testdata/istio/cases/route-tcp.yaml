about: A TCP route by port and client.
calls:
- client tcp://reviews:7000
- guest tcp://reviews.shop:7000
- client http://reviews/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-tcp, namespace: shop}
spec:
  hosts: [reviews]
  tcp:
  - {match: [{port: 7000, sourceLabels: {app: guest}}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
