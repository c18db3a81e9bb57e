about: A namespace overrides the mesh.
calls:
- plain http://web.shop/
- plain http://guest.other/
- client http://plain.outside/
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: istio-system}
spec: {mtls: {mode: STRICT}}
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: other}
spec: {mtls: {mode: PERMISSIVE}}
