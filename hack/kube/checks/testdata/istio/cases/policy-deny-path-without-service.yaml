about: A path is denied on a port of no Service.
calls:
- client http://$web:8090/admin
- client http://$web:8090/
- plain http://$web:8081/admin
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-deny-path-without-service, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]}
