about: A prefix need not end at a slash.
calls:
- client http://reviews.shop/ab
- client http://reviews.shop/a/b
- client http://reviews.shop/b/../a
- client http://reviews.shop/b
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-uri-prefix, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - {match: [{uri: {prefix: /a}}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
