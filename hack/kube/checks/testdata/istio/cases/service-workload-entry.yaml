about: A Service selects a WorkloadEntry without a sidecar.
calls:
- client http://machine/
---
apiVersion: v1
kind: Service
metadata: {name: machine, namespace: shop}
spec: {selector: {app: machine}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata: {name: service-workload-entry, namespace: shop}
spec: {address: $second, labels: {app: machine}}
