apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: no-callers, namespace: shop}
spec:
  selector: {matchLabels: {app: storefront}}
  action: DENY
  rules: [{from: [{source: {namespaces: [shop]}}]}]
