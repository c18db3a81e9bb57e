about: A backend in another namespace needs a grant.
calls:
- plain http://far.example.com/ via=public.shop
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-without-grant, namespace: shop}
spec:
  parentRefs: [{name: public}]
  hostnames: [far.example.com]
  rules: [{backendRefs: [{name: plain, namespace: outside, port: 80}]}]
