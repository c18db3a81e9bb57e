about: A policy targets a Gateway.
calls:
- plain http://guarded.example.com/admin via=public.shop
- plain http://guarded.example.com/ via=public.shop
- client http://web/admin
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-policy, namespace: shop}
spec:
  parentRefs: [{name: public}]
  hostnames: [guarded.example.com]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: httproute-policy, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: public}]
  action: DENY
  rules: [{to: [{operation: {paths: [/admin]}}]}]
