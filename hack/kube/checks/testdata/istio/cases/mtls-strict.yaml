about: STRICT rejects plaintext on every port.
calls:
- client http://web/
- client silent://web:7001
- client tcp://web:7002
- plain http://web.shop/
- plain tcp://web.shop:7000
- plain https://web.shop/
- plain http://$web:8090/
- client http://$web:8090/
- plain http://guest.other/
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: shop}
spec: {mtls: {mode: STRICT}}
