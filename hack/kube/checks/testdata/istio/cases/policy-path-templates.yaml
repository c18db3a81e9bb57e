about: Path templates.
calls:
- client http://web.shop/a/1/b
- client http://web.shop/a/1/2/b
- client http://web.shop/c/1/2
- client http://web.shop/c/
- client http://web.shop/c
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-path-templates, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{to: [{operation: {paths: ['/a/{*}/b', '/c/{**}']}}]}]}
