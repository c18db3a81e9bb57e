about: A regular expression matches the whole path.
calls:
- client http://reviews.shop/a/12
- client http://reviews.shop/a/12x
- client http://reviews.shop/a/1?b
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-uri-regex, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - {match: [{uri: {regex: '/a/[0-9]+'}}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
