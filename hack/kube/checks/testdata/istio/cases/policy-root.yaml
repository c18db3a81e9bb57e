about: A policy in the root namespace selects pods everywhere.
calls:
- client http://guest.other/a
- client http://guest.other/b
- client http://web/b
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-root, namespace: istio-system}
spec: {selector: {matchLabels: {app: guest}}, rules: [{to: [{operation: {paths: [/a]}}]}]}
