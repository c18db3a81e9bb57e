about: Two rules of one namespace are merged.
calls:
- client http://reviews/1
- client http://reviews/2
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: a-first, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}]}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: b-second, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v2}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: rule-merged, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - {match: [{uri: {exact: /2}}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
