apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: reviews
  namespace: shop
spec:
  parentRefs:
  - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews}
  rules:
  - backendRefs:
    - {name: reviews, port: 8080, weight: 90}
    - {group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews, port: 8080, weight: 10}
