about: A port's settings replace the host's.
calls:
- client http://web/
- client http://web:8082/ differs=mtls-on-listed-port
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-port-settings, namespace: shop}
spec:
  host: web
  trafficPolicy:
    tls: {mode: DISABLE}
    portLevelSettings: [{port: {number: 8082}, loadBalancer: {simple: RANDOM}}]
