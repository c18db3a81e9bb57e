about: The port of the Service.
calls:
- client http://reviews.shop/
- client grpc://reviews:9090/a/b
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: versions, namespace: shop}
spec: {host: reviews, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-port, namespace: shop}
spec:
  hosts: [reviews]
  http:
  - {match: [{port: 9090}], route: [{destination: {host: reviews, subset: v2}}]}
  - {route: [{destination: {host: reviews, subset: v1}}]}
