about: A ServiceEntry as the parent.
calls:
- client http://parent.example.com/ differs=entry-as-parent
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: parent, namespace: shop}
spec: {hosts: [parent.example.com], resolution: DNS, ports: [{number: 80, name: http, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: httproute-entry-parent, namespace: shop}
spec:
  parentRefs: [{group: networking.istio.io, kind: ServiceEntry, name: parent}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
