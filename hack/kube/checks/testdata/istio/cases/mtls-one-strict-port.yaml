about: STRICT on single ports.
calls:
- plain http://web.shop/
- plain http://$web:8090/
- plain tcp://web.shop:7000
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: mtls-one-strict-port, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, portLevelMtls: {'7000': {mode: STRICT}, '8090': {mode: STRICT}}}
