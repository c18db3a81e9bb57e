about: A policy by path applies on a headless Service.
calls:
- client http://members:8080/
- client http://members:8080/admin
- guest http://members.shop:8080/
- client http://members:8081/admin
---
apiVersion: v1
kind: Service
metadata: {name: members, namespace: shop}
spec:
  clusterIP: None
  selector: {app: web}
  ports: [{name: http, port: 8080}, {name: tcp, port: 7000}, {name: undeclared, port: 8081}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: service-headless-policy, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  rules:
  - from: [{source: {principals: [cluster.local/ns/shop/sa/client]}}]
    to: [{operation: {notPaths: [/admin]}}]
