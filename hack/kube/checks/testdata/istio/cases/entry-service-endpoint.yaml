about: An endpoint is a Service's name.
calls:
- client http://inner.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-service-endpoint, namespace: shop}
spec:
  hosts: [inner.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP}]
  endpoints: [{address: plain.outside.svc.cluster.local}]
