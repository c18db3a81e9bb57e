about: A WasmPlugin that cannot be loaded, and fails open.
calls:
- client http://web/ differs=wasm-plugin
---
apiVersion: extensions.istio.io/v1alpha1
kind: WasmPlugin
metadata: {name: filter-wasm, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  url: 'http://plain.outside.svc.cluster.local/?status=404'
  failStrategy: FAIL_OPEN
