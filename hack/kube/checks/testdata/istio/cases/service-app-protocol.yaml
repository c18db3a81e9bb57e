about: appProtocol takes precedence over the port's name.
calls:
- client http://named:8090/
---
apiVersion: v1
kind: Service
metadata: {name: named, namespace: shop}
spec: {selector: {app: web}, ports: [{name: tcp, appProtocol: kubernetes.io/h2c, port: 8090}]}
