about: An entry selects pods of the mesh.
calls:
- client http://pods.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-selects-pods, namespace: shop}
spec:
  hosts: [pods.example.com]
  location: MESH_INTERNAL
  resolution: STATIC
  workloadSelector: {labels: {app: web}}
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8080}]
