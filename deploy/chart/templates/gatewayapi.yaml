{{- if .Values.gatewayAPI.gateways }}
# RBAC permissions with which the control plane provisions the Gateway API's Gateways; docs/security.md lists them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-gateways
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
rules:
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses]
  verbs: [create]
- apiGroups: [""]
  resources: [serviceaccounts, services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
# Each Secret that a listener names is watched by its name. RBAC cannot express that limit.
- apiGroups: [""]
  resources: [secrets]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-gateways
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: isthmus-gateways}
subjects:
- {kind: ServiceAccount, name: isthmus-controlplane, namespace: {{ .Release.Namespace }}}
{{- end }}
