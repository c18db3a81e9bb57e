about: A Gateway of class istio.
calls:
- plain http://app.example.com/ via=public.shop
- plain https://app.example.com/ via=public.shop
- plain http://b.example.com/ via=public.shop
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-gateway, namespace: shop}
spec:
  parentRefs: [{name: public}]
  hostnames: [app.example.com]
  rules: [{backendRefs: [{name: web, port: 80}]}]
