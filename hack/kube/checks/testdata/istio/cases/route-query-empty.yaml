about: A query parameter without a value.
calls:
- client http://reviews.shop/?a
- client http://reviews.shop/?a=1
- client http://reviews.shop/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-query-empty, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - {match: [{queryParams: {a: {exact: ''}}}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
