about: withoutHeaders with an expression that matches the empty text.
calls:
- client http://reviews.shop/ x-user:aa
- client http://reviews.shop/ x-user:b
- client http://reviews.shop/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-without-header-regex, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - {match: [{withoutHeaders: {x-user: {regex: a*}}}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
