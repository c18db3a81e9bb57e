about: A workload's Sidecar replaces the root's.
calls:
- client tcp://$external:7000
- web tcp://$external:7000
- web tcp://reviews:7000
- guest tcp://web.shop:7000
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: default, namespace: istio-system}
spec: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}, egress: [{hosts: [./*]}]}
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: sidecar-selector, namespace: shop}
spec: {workloadSelector: {labels: {app: client}}, egress: [{hosts: ['*/*']}]}
