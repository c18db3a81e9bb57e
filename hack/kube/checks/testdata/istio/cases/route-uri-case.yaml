about: ignoreUriCase applies to prefixes, and not to regular expressions.
calls:
- client http://reviews.shop/A
- client http://reviews.shop/B
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-uri-case, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - match: [{uri: {prefix: /a}, ignoreUriCase: true}, {uri: {regex: /b}, ignoreUriCase: true}]
    route: [{destination: {host: reviews, subset: v2}}]
  - {route: [{destination: {host: reviews, subset: v1}}]}
