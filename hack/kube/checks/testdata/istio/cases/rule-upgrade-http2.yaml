about: h2UpgradePolicy.
calls:
- client http://web/
- client http://plain.outside/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: upgrade-web, namespace: shop}
spec: {host: web, trafficPolicy: {connectionPool: {http: {h2UpgradePolicy: UPGRADE}}}}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: upgrade-plain, namespace: shop}
spec:
  host: plain.outside.svc.cluster.local
  trafficPolicy: {connectionPool: {http: {h2UpgradePolicy: UPGRADE}}}
