about: Only one listener admits other namespaces.
calls:
- plain http://guest.example.com/ via=public.shop
- plain https://guest.example.com/ via=public.shop
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-allowed-namespaces, namespace: other}
spec:
  parentRefs: [{name: public, namespace: shop}]
  hostnames: [guest.example.com]
  rules: [{backendRefs: [{name: guest, port: 80}]}]
