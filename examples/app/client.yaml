# A pod from which to send requests with kubectl exec. Its service account is its identity in the mesh.
apiVersion: v1
kind: ServiceAccount
metadata: {name: client, namespace: shop}
---
apiVersion: v1
kind: Pod
metadata:
  name: client
  namespace: shop
  labels: {app: client}
  annotations: {kubectl.kubernetes.io/default-container: client}
spec:
  serviceAccountName: client
  terminationGracePeriodSeconds: 1
  containers:
  - name: client
    image: curlimages/curl
    command: [sleep, "86400"]
