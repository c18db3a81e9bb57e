about: A direct response in base64.
calls:
- client http://web/ see=body
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-direct-bytes, namespace: shop}
spec: {hosts: [web], http: [{directResponse: {status: 200, body: {bytes: b2s=}}}]}
