about: Exceptions name the pod's ports, and UNSET inherits.
calls:
- plain http://web.shop/
- plain http://$web:8090/
- plain tcp://web.shop:7000
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: shop}
spec: {mtls: {mode: STRICT}}
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: mtls-ports, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  mtls: {mode: UNSET}
  portLevelMtls: {'8080': {mode: PERMISSIVE}, '8090': {mode: PERMISSIVE}}
