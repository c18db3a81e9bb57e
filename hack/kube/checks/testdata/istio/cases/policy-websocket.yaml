about: A WebSocket counts as GET.
calls:
- client http://web.shop/ connection:upgrade upgrade:websocket
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-websocket, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{to: [{operation: {methods: [GET]}}]}]}
