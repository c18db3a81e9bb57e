about: Consistent hashing by cookie.
calls:
- client http://reviews/ cookie:pod=1 sticky
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-hash-cookie, namespace: shop}
spec: {host: reviews, trafficPolicy: {loadBalancer: {consistentHash: {httpCookie: {name: pod, ttl: 0s}}}}}
