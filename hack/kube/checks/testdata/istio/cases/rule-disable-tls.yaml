about: DISABLE sends plaintext.
calls:
- client http://web/
- client tcp://web:7000
- guest http://web.shop/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-disable-tls, namespace: shop}
spec: {host: web, trafficPolicy: {tls: {mode: DISABLE}}}
