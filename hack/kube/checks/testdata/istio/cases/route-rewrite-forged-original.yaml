about: The client's own x-envoy-original-path.
calls:
- client http://web/a x-envoy-original-path:/forged
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-rewrite-forged-original, namespace: shop}
spec: {hosts: [web], http: [{rewrite: {uri: /new/}, route: [{destination: {host: web}}]}]}
