about: A route applies to a headless Service.
calls:
- client http://members:8080/ differs=headless-routes
---
apiVersion: v1
kind: Service
metadata: {name: members, namespace: shop}
spec:
  clusterIP: None
  selector: {app: web}
  ports: [{name: http, port: 8080}, {name: tcp, port: 7000}, {name: undeclared, port: 8081}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: service-headless-route, namespace: shop}
spec:
  hosts: [members]
  http: [{rewrite: {uri: /new}, route: [{destination: {host: members, port: {number: 8080}}}]}]
