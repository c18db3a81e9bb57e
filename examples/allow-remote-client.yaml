# Allows only GET requests to echo, from the service account client in any cluster of the federation mesh.example.com.
# For only the cluster east, write east.mesh.example.com/ns/shop/sa/client. Apply it in every cluster that runs echo.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: echo, namespace: shop}
spec:
  selector: {matchLabels: {app: echo}}
  action: ALLOW
  rules:
  - from: [{source: {principals: [mesh.example.com/ns/shop/sa/client]}}]
    to: [{operation: {methods: [GET]}}]
