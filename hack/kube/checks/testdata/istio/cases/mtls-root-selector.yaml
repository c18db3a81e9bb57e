about: A selector in the root namespace selects nothing elsewhere.
calls:
- plain http://web.shop/
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: mtls-root-selector, namespace: istio-system}
spec: {selector: {matchLabels: {app: web}}, mtls: {mode: STRICT}}
