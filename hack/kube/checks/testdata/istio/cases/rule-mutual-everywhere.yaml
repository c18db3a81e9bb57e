about: ISTIO_MUTUAL fails at a pod without a sidecar.
calls:
- client http://web/
- client http://plain.outside/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-mutual-everywhere, namespace: istio-system}
spec: {host: '*.local', trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}
