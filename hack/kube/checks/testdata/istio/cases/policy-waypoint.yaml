about: A policy that targets a Service needs a waypoint.
calls:
- client http://web/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-waypoint, namespace: shop}
spec:
  targetRefs: [{group: '', kind: Service, name: web}]
  action: DENY
  rules: [{to: [{operation: {paths: [/admin]}}]}]
