about: Consistent hashing by header.
calls:
- client http://reviews/ x-user:ann sticky
- client http://reviews/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-hash-header, namespace: shop}
spec: {host: reviews, trafficPolicy: {loadBalancer: {consistentHash: {httpHeaderName: x-user}}}}
