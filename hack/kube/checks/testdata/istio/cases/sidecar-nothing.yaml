about: A scope without hosts.
calls:
- client http://web/ differs=blocked-response
- client tcp://web:7000
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: sidecar-nothing, namespace: shop}
spec: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}, egress: [{hosts: [~/*]}]}
