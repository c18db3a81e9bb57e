# Visits the storefront, so that the dashboard shows traffic. Apply it in east.
apiVersion: v1
kind: ServiceAccount
metadata: {name: caller, namespace: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: caller, namespace: shop}
spec:
  selector:
    matchLabels: {app: caller}
  template:
    metadata:
      labels: {app: caller}
      annotations: {kubectl.kubernetes.io/default-container: caller}
    spec:
      serviceAccountName: caller
      terminationGracePeriodSeconds: 1
      containers:
      - name: caller
        image: registry.example.com/isthmus/echo:1
        args: [load, --rps=2, --for=168h, "http://storefront:8080/"]
