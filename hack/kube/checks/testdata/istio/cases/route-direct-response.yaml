about: A direct response with a body and a header.
calls:
- client http://web/ see=body,<content-type
- client grpc://web:9090/a/b
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-direct-response, namespace: shop}
spec:
  hosts: [web]
  http:
  - directResponse: {status: 418, body: {string: 100% tea}}
    headers: {response: {set: {content-type: text/html}}}
