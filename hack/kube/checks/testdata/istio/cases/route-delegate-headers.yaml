about: A root and its delegate both set headers.
calls:
- client http://web/ differs=route-details
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-delegate-headers, namespace: shop}
spec: {hosts: [web], http: [{headers: {request: {set: {x-root: '1'}}}, delegate: {name: part}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: part, namespace: shop}
spec: {http: [{headers: {request: {set: {x-part: '1'}}}, route: [{destination: {host: web}}]}]}
