about: CORS for every origin.
calls:
- client http://web/ origin:https://a.test
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-cors-any, namespace: shop}
spec:
  hosts: [web]
  http: [{corsPolicy: {allowOrigins: [{exact: '*'}]}, route: [{destination: {host: web}}]}]
