about: One client stays within small limits.
calls:
- client http://web/
- client tcp://web:7000
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-limits, namespace: shop}
spec:
  host: web
  trafficPolicy:
    connectionPool:
      tcp: {maxConnections: 2}
      http: {http1MaxPendingRequests: 1, maxRequestsPerConnection: 1}
