about: Envoy's variables in a header.
calls:
- client http://web/ x-a:1
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-header-variables, namespace: shop}
spec:
  hosts: [web]
  http:
  - headers:
      request: {set: {x-copy: '%REQ(x-a)%', x-from: '%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%', x-all: 100%%}}
    route: [{destination: {host: web}}]
