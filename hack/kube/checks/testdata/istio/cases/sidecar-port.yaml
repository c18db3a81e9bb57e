about: A scope for one port.
calls:
- client http://web/
- client tcp://web:7000
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: sidecar-port, namespace: shop}
spec:
  outboundTrafficPolicy: {mode: REGISTRY_ONLY}
  egress: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [./*]}]
