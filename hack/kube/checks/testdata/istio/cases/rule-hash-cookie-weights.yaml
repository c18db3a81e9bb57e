about: A generated hash cookie on a route with two destinations.
calls:
- client http://reviews/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-hash-cookie-weights, namespace: shop}
spec:
  host: reviews
  trafficPolicy: {loadBalancer: {consistentHash: {httpCookie: {name: pod, ttl: 0s}}}}
  subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: rule-hash-cookie-weights, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - route:
    - {destination: {host: reviews, subset: v1}, weight: 1}
    - {destination: {host: reviews, subset: v2}, weight: 1}
