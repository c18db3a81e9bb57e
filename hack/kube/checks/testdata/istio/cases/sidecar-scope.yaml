about: Hosts outside the scope are passed through.
calls:
- client http://web/
- client http://guest.other/
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: sidecar-scope, namespace: shop}
spec: {egress: [{hosts: [./*]}]}
