about: destination.ip and destination.port.
calls:
- client http://web.shop/
- client tcp://web.shop:7000
- client http://web:8081/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-when-destination, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{when: [{key: destination.ip, values: [$web]}, {key: destination.port, values: ['7000', '8081']}]}]
