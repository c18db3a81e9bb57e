about: Hosts outside the scope are blocked.
calls:
- client http://web/
- client http://reviews/
- client tcp://reviews:7000
- client tcp://plain.outside:7000
- guest tcp://reviews.shop:7000
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: sidecar-registry-only, namespace: shop}
spec:
  outboundTrafficPolicy: {mode: REGISTRY_ONLY}
  egress: [{hosts: [./web.shop.svc.cluster.local, outside/*]}]
