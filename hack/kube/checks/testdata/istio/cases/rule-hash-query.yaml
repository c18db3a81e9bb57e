about: Consistent hashing by query parameter.
calls:
- client http://reviews/?user=ann sticky
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-hash-query, namespace: shop}
spec:
  host: reviews
  trafficPolicy: {loadBalancer: {consistentHash: {httpQueryParameterName: user, maglev: {tableSize: 251}}}}
