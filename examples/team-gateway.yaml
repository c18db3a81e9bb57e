# An ingress gateway in a team's own namespace. Injection supplies its container, and it reads that namespace's Secrets.
apiVersion: v1
kind: ServiceAccount
metadata: {name: shop-gateway}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: shop-gateway}
rules: [{apiGroups: [""], resources: [secrets], verbs: [get, list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: shop-gateway}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: shop-gateway}
subjects: [{kind: ServiceAccount, name: shop-gateway}]
---
apiVersion: v1
kind: Service
metadata: {name: shop-gateway}
spec:
  type: LoadBalancer
  selector: {istio: shop-gateway}
  ports: [{name: https, port: 443, targetPort: 8443}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop-gateway}
spec:
  selector:
    matchLabels: {istio: shop-gateway}
  template:
    metadata:
      labels: {istio: shop-gateway, isthmus.dev/inject: enabled}
      annotations: {inject.istio.io/templates: gateway}
    spec:
      serviceAccountName: shop-gateway
      containers: [{name: istio-proxy, image: auto}]
