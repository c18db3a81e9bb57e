about: A principal in an alias of the trust domain.
meshConfig: {trustDomainAliases: [old.example]}
calls:
- client http://web/
- guest http://web.shop/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-domain-alias, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{from: [{source: {principals: [old.example/ns/shop/sa/client]}}]}]
