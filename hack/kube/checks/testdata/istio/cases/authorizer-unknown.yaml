about: A provider that is not defined.
calls:
- client http://web/a
- client http://web/b
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: authorizer-unknown, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: CUSTOM
  provider: {name: none}
  rules: [{to: [{operation: {paths: [/a], ports: ['8080']}}]}]
