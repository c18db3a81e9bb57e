about: The authority is matched as the client wrote it.
calls:
- client http://reviews.shop/
- client http://reviews/
- client http://reviews.shop:80/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-authority, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - {match: [{authority: {exact: reviews.shop}}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
