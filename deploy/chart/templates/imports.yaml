# RBAC permissions with which the control plane publishes imported services; docs/security.md lists them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-imports
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
rules:
- apiGroups: [multicluster.x-k8s.io]
  resources: [serviceimports]
  verbs: [create, update, delete]
# The exports of the namespaces with the annotation isthmus.dev/export.
- apiGroups: [multicluster.x-k8s.io]
  resources: [serviceexports]
  verbs: [create, update, delete]
# The admission plugin OwnerReferencesPermissionEnforcement requires finalizers for the objects that a ServiceImport owns.
- apiGroups: [multicluster.x-k8s.io]
  resources: [serviceimports/status, serviceimports/finalizers]
  verbs: [update]
# The derived Service of each import, and its endpoints. The leader also sets the selector of the Service isthmus-controlplane.
- apiGroups: [""]
  resources: [services]
  verbs: [create, update, delete]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [create, update, delete]
# OpenShift requires this for an EndpointSlice with pod addresses, also for the leader's. Elsewhere it has no effect.
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices/restricted]
  verbs: [create]
# Kubernetes would mirror an Endpoints object with a derived Service's name into an EndpointSlice.
- apiGroups: [""]
  resources: [endpoints]
  verbs: [delete]
# The size of the Service range limits how many cluster IPs imports may use.
- apiGroups: [networking.k8s.io]
  resources: [servicecidrs]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-imports
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: isthmus-imports}
subjects:
- {kind: ServiceAccount, name: isthmus-controlplane, namespace: {{ .Release.Namespace }}}
