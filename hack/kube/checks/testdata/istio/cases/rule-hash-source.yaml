about: Consistent hashing by address.
calls:
- client http://reviews/ sticky
- client tcp://reviews:7000 sticky
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-hash-source, namespace: shop}
spec: {host: reviews, trafficPolicy: {loadBalancer: {consistentHash: {useSourceIp: true}}}}
