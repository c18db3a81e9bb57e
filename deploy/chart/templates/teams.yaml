{{- $labels := include "isthmus.labels" (dict "root" . "name" "controlplane") }}
{{- /* isthmus-edit includes these rules, so that one RoleBinding is enough. */}}
{{- define "isthmus.viewRules" -}}
- apiGroups: [isthmus.dev, multicluster.x-k8s.io, networking.istio.io, security.istio.io, telemetry.istio.io, extensions.istio.io, gateway.networking.k8s.io]
  resources: ["*"]
  verbs: [get, list, watch]
# isthmus analyze checks selectors against them, and the shared dashboard admits users who may list pods.
- apiGroups: [""]
  resources: [services, pods]
  verbs: [get, list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
# The CLI proves its access to the namespace with a token of this ServiceAccount, which must have no permissions.
- apiGroups: [""]
  resources: [serviceaccounts/token]
  resourceNames: [isthmus-viewer]
  verbs: [create]
{{- end }}
# Bind this role and the next in a team's namespace. See docs/tasks/teams.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-view
  labels: {{- $labels | nindent 4 }}
    {{- if .Values.teams.aggregateRoles }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    {{- end }}
rules:
{{ include "isthmus.viewRules" . }}
---
# It omits the kinds that reach beyond their namespace. See docs/security.md#teams.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-edit
  labels: {{- $labels | nindent 4 }}
    {{- if .Values.teams.aggregateRoles }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- end }}
rules:
{{ include "isthmus.viewRules" . }}
{{- range $group, $resources := dict
  "multicluster.x-k8s.io" "serviceexports"
  "networking.istio.io" "virtualservices, destinationrules, sidecars"
  "security.istio.io" "authorizationpolicies, peerauthentications, requestauthentications"
  "telemetry.istio.io" "telemetries"
  "isthmus.dev" "ratelimits"
  "gateway.networking.k8s.io" "httproutes, grpcroutes, tcproutes, tlsroutes, backendtlspolicies" }}
- apiGroups: [{{ $group }}]
  resources: [{{ $resources }}]
  verbs: [create, update, patch, delete, deletecollection]
{{- end }}
{{- with .Values.teams.groups }}
---
# GET requests to one port. The webhooks there accept only POST, and the admin API there reveals nothing without a namespace's token.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: isthmus-teams
  namespace: {{ $.Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [services/proxy]
  resourceNames: ["https:isthmus-webhook:443"]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: isthmus-teams
  namespace: {{ $.Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: isthmus-teams}
subjects:
{{- range . }}
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: {{ quote . }}}
{{- end }}
{{- end }}
