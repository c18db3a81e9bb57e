# What the control plane may do; docs/security.md has the same as a table.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: isthmus-controlplane
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-controlplane
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
rules:
# What there is to call, and where it is.
- apiGroups: [""]
  resources: [services, pods, nodes]
  verbs: [get, list, watch]
# Which pods are to have sidecars, and may.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
# What is configured.
- apiGroups: [isthmus.dev, multicluster.x-k8s.io, networking.istio.io, security.istio.io, telemetry.istio.io, extensions.istio.io, gateway.networking.k8s.io]
  resources: ["*"]
  verbs: [get, list, watch]
# What is made of them here: their own status, and an event when that turns.
- apiGroups: [isthmus.dev, multicluster.x-k8s.io, networking.istio.io, security.istio.io, telemetry.istio.io, extensions.istio.io]
  resources: ["*/status"]
  verbs: [update]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
# Whose a pod's token is.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
# By whom new sidecars know the control plane. Who may create has no names.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [isthmus-root]
  verbs: [get, patch, delete]
# The certificate of the webhook.
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  resourceNames: [isthmus-inject]
  verbs: [get, update]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [isthmus-validate]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-controlplane
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: isthmus-controlplane}
subjects:
- {kind: ServiceAccount, name: isthmus-controlplane, namespace: {{ .Release.Namespace }}}
---
# Keys and documents, which are in Secrets of this namespace alone.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: isthmus-controlplane
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, create, update, delete]
# Who speaks for the cluster, and where it is found.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [isthmus-controlplane]
  verbs: [get, update]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [create]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [isthmus-controlplane-leader]
  verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: isthmus-controlplane
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: isthmus-controlplane}
subjects:
- {kind: ServiceAccount, name: isthmus-controlplane, namespace: {{ .Release.Namespace }}}
