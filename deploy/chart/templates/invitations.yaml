{{- /*
Both objects exist without rows too, so that a tool that does not prune still revokes the last token. The control plane validates
the rows: a mistake in one must not stop the others.
*/}}
{{- $secrets := list }}
{{- range .Values.federation.invite }}
{{- if and (kindIs "map" .) (kindIs "string" .name) (regexMatch "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$" .name) }}
{{- $secrets = append $secrets (print "isthmus-join-" .name) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: isthmus-invitations
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "invitations") | nindent 4 }}
data:
  invite: {{ toJson .Values.federation.invite | quote }}
---
# Bind this to the tool that carries join tokens to their clusters. The other Secrets of this namespace hold the CA keys.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: isthmus-invitations
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "invitations") | nindent 4 }}
{{- with $secrets }}{{/* a rule without names would cover every Secret */}}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: {{ uniq . | sortAlpha | toJson }}
  verbs: [get, list, watch]
{{- end }}
