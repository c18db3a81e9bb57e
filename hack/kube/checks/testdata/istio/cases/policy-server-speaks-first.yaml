about: A denied client, and a server that speaks first.
calls:
- client listen://web:7001 differs=denied-greeting
- client silent://web:7001
- guest silent://web.shop:7001
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-server-speaks-first, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{from: [{source: {principals: [cluster.local/ns/other/sa/guest]}}]}]
