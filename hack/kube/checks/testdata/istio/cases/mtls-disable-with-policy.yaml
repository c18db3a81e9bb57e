about: Without mTLS a client has no principal.
calls:
- client http://web/ differs=mtls-stays-on
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: mtls-disable-with-policy, namespace: shop}
spec: {mtls: {mode: DISABLE}}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: mtls-disable-with-policy, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/client]}}]}]
