about: A Sidecar opens what the mesh closes.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client tcp://$external:7000
- guest tcp://$external:7000
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: sidecar-allow-any, namespace: shop}
spec: {outboundTrafficPolicy: {mode: ALLOW_ANY}}
