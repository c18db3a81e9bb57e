about: Exact paths, prefixes and suffixes.
calls:
- client http://web.shop/a?x
- client http://web.shop/a/
- client http://web.shop/b/
- client http://web.shop/b
- client http://web.shop/x.css
- client http://web.shop/x?.css
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-paths, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{to: [{operation: {paths: [/a, /b/*, '*.css']}}]}]}
