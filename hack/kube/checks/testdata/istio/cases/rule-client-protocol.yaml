about: useClientProtocol.
calls:
- client h2c://web/ differs=protocol-to-services
- client http://web/
- client h2c://plain.outside/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: protocol-web, namespace: shop}
spec: {host: web, trafficPolicy: {connectionPool: {http: {useClientProtocol: true}}}}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: protocol-plain, namespace: shop}
spec:
  host: plain.outside.svc.cluster.local
  trafficPolicy: {connectionPool: {http: {useClientProtocol: true}}}
