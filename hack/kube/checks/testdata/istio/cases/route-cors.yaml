about: CORS.
calls:
- client OPTIONS http://web/ origin:https://a.test access-control-request-method:PUT
- client http://web/ origin:https://a.test
- client OPTIONS http://web/ origin:https://b.test access-control-request-method:PUT
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-cors, namespace: shop}
spec:
  hosts: [web]
  http:
  - corsPolicy:
      allowOrigins: [{exact: 'https://a.test'}]
      allowMethods: [PUT, GET]
      allowHeaders: [x-a]
      exposeHeaders: [x-b]
      maxAge: 1h
      allowCredentials: true
    route: [{destination: {host: web}}]
