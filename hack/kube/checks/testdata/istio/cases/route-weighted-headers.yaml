about: A route and one of its destinations set the same header.
calls:
- client http://reviews/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-weighted-headers, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - headers: {request: {set: {x-a: route}}}
    route:
    - {destination: {host: reviews, subset: v1}, weight: 50, headers: {request: {set: {x-a: one}}}}
    - {destination: {host: reviews, subset: v2}, weight: 50}
