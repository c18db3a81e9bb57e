about: An HTTPRoute and a VirtualService for one Service.
calls:
- client http://web/
- client http://web:8082/ differs=both-route-apis
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: a-older, namespace: shop}
spec:
  hosts: [web]
  http: [{route: [{destination: {host: guest.other.svc.cluster.local, port: {number: 80}}}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: b-newer, namespace: shop}
spec:
  parentRefs: [{group: '', kind: Service, name: web, port: 80}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
