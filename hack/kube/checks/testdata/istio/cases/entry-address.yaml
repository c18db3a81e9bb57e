about: An address of its own leads to the endpoints.
calls:
- client tcp://$second:5000
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-address, namespace: shop}
spec:
  hosts: [db.example.com]
  addresses: [$second]
  resolution: STATIC
  ports: [{number: 5000, name: tcp, protocol: TCP, targetPort: 7000}]
  endpoints: [{address: $external}]
