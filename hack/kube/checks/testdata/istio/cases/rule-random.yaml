about: The balancer RANDOM.
calls:
- client http://reviews/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-random, namespace: shop}
spec: {host: reviews, trafficPolicy: {loadBalancer: {simple: RANDOM}}}
