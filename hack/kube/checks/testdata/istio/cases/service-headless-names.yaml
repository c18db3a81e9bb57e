about: subjectAltNames for a headless Service.
calls:
- client tcp://web-0.members:7000 differs=headless-server-names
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
kind: DestinationRule
metadata: {name: service-headless-names, namespace: shop}
spec:
  host: members
  trafficPolicy: {tls: {mode: ISTIO_MUTUAL, subjectAltNames: ['spiffe://cluster.local/ns/shop/sa/none']}}
