about: A route's destination joins the scope.
calls:
- client http://web/
- client http://guest.other/
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: sidecar-route-target, namespace: shop}
spec: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}, egress: [{hosts: [./*]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: sidecar-route-target, namespace: shop}
spec:
  hosts: [web]
  http: [{route: [{destination: {host: guest.other.svc.cluster.local, port: {number: 80}}}]}]
