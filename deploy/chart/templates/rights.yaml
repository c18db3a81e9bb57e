# RBAC permissions of the control plane; docs/security.md lists them.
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
# Service discovery and endpoint localities.
- apiGroups: [""]
  resources: [services, pods, nodes]
  verbs: [get, list, watch]
# Injection labels and Pod Security levels.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch]
# Fit the sidecar's default resources to its namespace.
- apiGroups: [""]
  resources: [limitranges, resourcequotas]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
# Mesh configuration.
- apiGroups: [isthmus.dev, multicluster.x-k8s.io, networking.istio.io, security.istio.io, telemetry.istio.io, extensions.istio.io, gateway.networking.k8s.io]
  resources: ["*"]
  verbs: [get, list, watch]
# Write findings to the status of these objects, and an Event when it changes.
- apiGroups: [isthmus.dev, multicluster.x-k8s.io, networking.istio.io, security.istio.io, telemetry.istio.io, extensions.istio.io]
  resources: ["*/status"]
  verbs: [update]
- apiGroups: [gateway.networking.k8s.io]
  resources: ["*/status"]
  verbs: [update]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
# Verify service account tokens.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
# Publish the CA that sidecars use to verify the control plane. RBAC cannot limit create by name.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [isthmus-root]
  verbs: [get, list, watch, patch, delete]
{{- if .Values.gatewayAPI.gateways }}
# The CAs of BackendTLSPolicies. Each request selects one ConfigMap by name.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [list, watch]
{{- end }}
# Set the webhooks' CA bundle.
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
# Keys and federation state are stored in Secrets, only in this namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: isthmus-controlplane
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [secrets] # watch: the TLS Secrets of this namespace's ingress and egress gateways
  verbs: [get, list, watch, create, update, delete]
# The rows of federation.invite.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch]
# Leader election, and the EndpointSlice by which the CLI finds the leader.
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
{{- if .Values.rootCA.certManager.issuerRef.name }}
# Request the root CA's certificate.
- apiGroups: [cert-manager.io]
  resources: [certificaterequests]
  verbs: [get, create, delete]
{{- end }}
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
