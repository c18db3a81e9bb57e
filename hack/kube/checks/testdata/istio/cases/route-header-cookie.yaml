about: A regular expression finds a cookie.
calls:
- client http://reviews.shop/ cookie:a=2;beta=1
- client http://reviews.shop/ cookie:beta=10
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-header-cookie, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - match: [{headers: {cookie: {regex: '(.*;)?beta=1(;.*)?'}}}]
    route: [{destination: {host: reviews, subset: v2}}]
  - {route: [{destination: {host: reviews, subset: v1}}]}
