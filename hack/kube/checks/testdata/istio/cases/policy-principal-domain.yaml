about: Every principal of the trust domain.
calls:
- client http://web.shop/
- guest http://web.shop/
- plain http://web.shop/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-principal-domain, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{from: [{source: {principals: [cluster.local/*]}}]}]}
