about: An exact path ignores the query.
calls:
- client http://reviews.shop/a
- client http://reviews.shop/a?b
- client http://reviews.shop/a/
- client http://reviews.shop/A
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-uri-exact, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - {match: [{uri: {exact: /a}}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
