about: A route for one listener.
calls:
- plain http://one.example.com/ via=public.shop
- plain https://one.example.com/ via=public.shop
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-listener, namespace: shop}
spec:
  parentRefs: [{name: public, sectionName: https}]
  hostnames: [one.example.com]
  rules: [{backendRefs: [{name: web, port: 80}]}]
