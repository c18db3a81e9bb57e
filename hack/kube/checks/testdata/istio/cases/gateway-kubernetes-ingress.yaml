about: A Kubernetes Ingress.
calls:
- plain http://old.example.com/ via=ingress.istio-system differs=kubernetes-ingress
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: gateway-kubernetes-ingress, namespace: shop, annotations: {kubernetes.io/ingress.class: istio}}
spec:
  rules:
  - host: old.example.com
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
