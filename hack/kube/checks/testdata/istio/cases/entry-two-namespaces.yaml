about: Each namespace uses its own entry for a host.
calls:
- client http://both.example.com/
- guest http://both.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-two-namespaces, namespace: shop}
spec:
  hosts: [both.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8081}]
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-two-namespaces, namespace: other}
spec:
  hosts: [both.example.com]
  resolution: DNS
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8082}]
