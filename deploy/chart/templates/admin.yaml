# The admin permission: a user who may request a token for this ServiceAccount may change membership, trust and credentials.
# The ServiceAccount itself has no permissions. See controlPlane.requireAdminPermission.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: isthmus-admin
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: isthmus-admin
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [serviceaccounts/token]
  resourceNames: [isthmus-admin]
  verbs: [create]
