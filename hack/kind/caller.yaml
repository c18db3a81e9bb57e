# Visits the storefront, so that the dashboard shows traffic. trial.sh replaces the words in capitals.
apiVersion: v1
kind: ServiceAccount
metadata: {name: caller}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: caller}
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
        image: REGISTRY/echo:TAG
        imagePullPolicy: Never
        args: [load, --rps=2, --for=168h, "http://storefront:8080/"]
