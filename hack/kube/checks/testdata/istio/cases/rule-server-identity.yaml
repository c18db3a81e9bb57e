about: subjectAltNames with ISTIO_MUTUAL.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-server-identity, namespace: shop}
spec:
  host: web
  trafficPolicy: {tls: {mode: ISTIO_MUTUAL, subjectAltNames: ['spiffe://cluster.local/ns/shop/sa/none']}}
