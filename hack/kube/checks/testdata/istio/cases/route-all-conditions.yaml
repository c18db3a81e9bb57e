about: All conditions of one match must hold.
calls:
- client http://reviews.shop/a x-a:1
- client http://reviews.shop/a
- client POST http://reviews.shop/a x-a:1
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-all-conditions, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - match: [{uri: {prefix: /a}, headers: {x-a: {exact: '1'}}, method: {exact: GET}}]
    route: [{destination: {host: reviews, subset: v2}}]
  - {route: [{destination: {host: reviews, subset: v1}}]}
