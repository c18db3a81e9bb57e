# The shop's services in the cluster west. reviews runs in both clusters, so it fails over.
apiVersion: v1
kind: ServiceAccount
metadata: {name: reviews, namespace: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: reviews, namespace: shop}
spec:
  replicas: 1
  selector:
    matchLabels: {app: reviews}
  template:
    metadata:
      labels: {app: reviews, version: v1}
    spec:
      serviceAccountName: reviews
      containers:
      - name: reviews
        image: registry.example.com/isthmus/shop:1
        args: [--service=reviews, --instance=$(POD), --cluster=west, "--port=http:8080:http"]
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
---
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: shop}
spec:
  selector: {app: reviews}
  ports: [{name: http, port: 8080}]
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: reviews, namespace: shop}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: ratings, namespace: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ratings, namespace: shop}
spec:
  replicas: 1
  selector:
    matchLabels: {app: ratings}
  template:
    metadata:
      labels: {app: ratings, version: v1}
    spec:
      serviceAccountName: ratings
      containers:
      - name: ratings
        image: registry.example.com/isthmus/shop:1
        args: [--service=ratings, --instance=$(POD), --cluster=west, "--port=http:8080:http"]
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
---
apiVersion: v1
kind: Service
metadata: {name: ratings, namespace: shop}
spec:
  selector: {app: ratings}
  ports: [{name: http, port: 8080}]
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: ratings, namespace: shop}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: inventory, namespace: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: inventory, namespace: shop}
spec:
  replicas: 1
  selector:
    matchLabels: {app: inventory}
  template:
    metadata:
      labels: {app: inventory, version: v1}
    spec:
      serviceAccountName: inventory
      containers:
      - name: inventory
        image: registry.example.com/isthmus/shop:1
        args: [--service=inventory, --instance=$(POD), --cluster=west, "--port=grpc:9090:grpc"]
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
---
apiVersion: v1
kind: Service
metadata: {name: inventory, namespace: shop}
spec:
  selector: {app: inventory}
  ports: [{name: grpc, port: 9090}]
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: inventory, namespace: shop}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: ledger, namespace: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ledger, namespace: shop}
spec:
  replicas: 1
  selector:
    matchLabels: {app: ledger}
  template:
    metadata:
      labels: {app: ledger, version: v1}
    spec:
      serviceAccountName: ledger
      containers:
      - name: ledger
        image: registry.example.com/isthmus/shop:1
        args: [--service=ledger, --instance=$(POD), --cluster=west, "--port=tcp:7000:tcp"]
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
---
apiVersion: v1
kind: Service
metadata: {name: ledger, namespace: shop}
spec:
  selector: {app: ledger}
  ports: [{name: tcp, port: 7000}]
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: ledger, namespace: shop}
