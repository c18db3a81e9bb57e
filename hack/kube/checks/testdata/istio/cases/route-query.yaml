about: Query parameters.
calls:
- client http://reviews.shop/?a=1
- client http://reviews.shop/?a=2&a=1
- client http://reviews.shop/?b=12
- client http://reviews.shop/?b=x
- client http://reviews.shop/?c=xy
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-query, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - match:
    - {queryParams: {a: {exact: '1'}}}
    - {queryParams: {b: {regex: '[0-9]+'}}}
    - {queryParams: {c: {prefix: x}}}
    route: [{destination: {host: reviews, subset: v2}}]
  - {route: [{destination: {host: reviews, subset: v1}}]}
