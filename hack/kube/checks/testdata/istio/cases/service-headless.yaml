about: A headless Service and its pod's name.
calls:
- client http://members:8080/
- client http://web-0.members:8080/
- client tcp://web-0.members:7000
- client tcp://$web:7000
- client http://members:8081/ differs=headless-headers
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
kind: PeerAuthentication
metadata: {name: default, namespace: shop}
spec: {mtls: {mode: STRICT}}
