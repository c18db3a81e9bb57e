about: remoteIpBlocks at a sidecar.
calls:
- client http://web.shop/
- guest http://web.shop/
- plain http://web.shop/
- client http://web.shop/ x-forwarded-for:192.0.2.1
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-remote-address, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{from: [{source: {remoteIpBlocks: [192.0.2.0/24, $guest]}}]}]
