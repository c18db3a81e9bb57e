about: An alias of an external host.
calls:
- client http://remote/
- client tcp://remote:7000
---
apiVersion: v1
kind: Service
metadata: {name: remote, namespace: shop}
spec: {type: ExternalName, externalName: api.example.com}
