about: withoutHeaders with an empty match.
calls:
- client http://reviews.shop/ x-user:ann
- client http://reviews.shop/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-without-any-header, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - {match: [{withoutHeaders: {x-user: {}}}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
