{{- /* The control plane's arguments for the values under `federation`, as list items. */}}
{{- define "isthmus.federationArgs" }}
{{- with .Values.federation }}
{{- if not .joinTokenSecret }}
{{- if and .name (not .cluster) }}
{{- fail "federation.name needs federation.cluster, the name of this cluster, to create a federation; to join one, set federation.joinTokenSecret" }}
{{- else if and .cluster (not .name) }}
{{- fail "federation.cluster needs federation.name to create a federation, or federation.joinTokenSecret to join one" }}
{{- end }}
{{- else if hasPrefix "isth1." .joinTokenSecret }}
{{- fail "federation.joinTokenSecret is a join token, but must be the name of a Secret that holds the token in its key `token`" }}
{{- end }}
{{- range $flag, $value := dict "federation" .name "cluster" .cluster "region" .region "join-token-secret" .joinTokenSecret }}
{{- if $value }}
- {{ printf "--%s=%v" $flag $value | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
