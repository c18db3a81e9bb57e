about: DENY by remoteIpBlocks at a sidecar.
calls:
- client http://web.shop/
- client http://web.shop/ x-forwarded-for:192.0.2.1
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-deny-remote-address, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: DENY
  rules: [{from: [{source: {remoteIpBlocks: [192.0.2.0/24]}}]}]
