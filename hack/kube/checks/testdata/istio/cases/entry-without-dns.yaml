about: A host that DNS does not know.
calls:
- client http://only.example.org/ differs=dns-capture
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-without-dns, namespace: shop}
spec:
  hosts: [only.example.org]
  resolution: STATIC
  ports: [{number: 80, name: http, protocol: HTTP}]
  endpoints: [{address: $external}]
