about: Ports are the pod's.
calls:
- client http://web.shop/
- client tcp://web.shop:7000
- client http://web:8082/
- client tcp://web:7002
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-ports, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{to: [{operation: {ports: ['80', '7000', '8082']}}]}]}
