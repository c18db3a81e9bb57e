about: A subset inherits what it does not set.
calls:
- client http://reviews/1
- client http://reviews/2
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-subset-policy, namespace: shop}
spec:
  host: reviews
  trafficPolicy: {tls: {mode: DISABLE}}
  subsets:
  - {name: v1, labels: {version: v1}, trafficPolicy: {loadBalancer: {simple: RANDOM}}}
  - {name: v2, labels: {version: v2}, trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: rule-subset-policy, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - {match: [{uri: {exact: /2}}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
