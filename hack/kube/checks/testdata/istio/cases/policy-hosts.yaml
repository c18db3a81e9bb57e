about: Hosts ignore case, but not the port.
calls:
- client http://web.shop/
- client http://WEB.shop/
- client http://web.shop:80/
- client http://web.shop.svc.cluster.local/
- client http://web/
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-hosts, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{to: [{operation: {hosts: [web.shop, '*.local']}}]}]}
