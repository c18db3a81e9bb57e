# One exported service of the shop. trial.sh replaces the words in capitals.
apiVersion: v1
kind: ServiceAccount
metadata: {name: SERVICE}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: SERVICE}
spec:
  replicas: 1
  selector:
    matchLabels: {app: SERVICE}
  template:
    metadata:
      labels: {app: SERVICE, version: v1}
    spec:
      serviceAccountName: SERVICE
      containers:
      - name: SERVICE
        image: REGISTRY/shop:TAG
        imagePullPolicy: Never
        args: [--service=SERVICE, --instance=$(POD), --cluster=CLUSTER, "--port=PROTOCOL:PORT:PROTOCOL"]
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
---
apiVersion: v1
kind: Service
metadata: {name: SERVICE}
spec:
  selector: {app: SERVICE}
  ports: [{name: PROTOCOL, port: PORT}]
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: SERVICE}
