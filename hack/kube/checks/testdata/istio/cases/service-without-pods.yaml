about: A Service without endpoints.
calls:
- client http://empty/
- client tcp://empty:7000
---
apiVersion: v1
kind: Service
metadata: {name: empty, namespace: shop}
spec: {selector: {app: none}, ports: [{name: http, port: 80}, {name: tcp, port: 7000}]}
