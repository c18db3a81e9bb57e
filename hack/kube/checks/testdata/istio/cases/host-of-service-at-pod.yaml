about: A pod's address with the Service's Host is routed.
calls:
- client http://web/ via=$web
- client http://web.shop.svc.cluster.local/ via=$web
- client grpc://web.shop:9090/a/b via=$web
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: shop}
spec: {mtls: {mode: STRICT}}
