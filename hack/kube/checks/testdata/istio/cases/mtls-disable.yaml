about: DISABLE turns mTLS off.
calls:
- client http://web/ differs=mtls-stays-on
- plain http://web.shop/
- client tcp://web:7000
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: mtls-disable, namespace: shop}
spec: {mtls: {mode: DISABLE}}
