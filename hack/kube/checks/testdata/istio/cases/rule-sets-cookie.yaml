about: A client without the cookie gets one.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-sets-cookie, namespace: shop}
spec:
  host: web
  trafficPolicy: {loadBalancer: {consistentHash: {httpCookie: {name: pod, path: /a, ttl: 60s}}}}
