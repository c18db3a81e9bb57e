about: A ReferenceGrant admits a backend.
calls:
- plain http://grant.example.com/ via=public.shop
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-grant, namespace: shop}
spec:
  parentRefs: [{name: public}]
  hostnames: [grant.example.com]
  rules: [{backendRefs: [{name: guest, namespace: other, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata: {name: httproute-grant, namespace: other}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}]
  to: [{group: '', kind: Service}]
