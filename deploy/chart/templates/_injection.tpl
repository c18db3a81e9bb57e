{{/*
isthmus.injection is the JSON for the control plane's flag --injection, which sets inject.Config. It omits defaults, and
gives no output if all values have theirs. Any value may be missing, as after helm upgrade --reuse-values.
*/}}
{{- define "isthmus.injection" -}}
{{- $proxy := .Values.proxy | default dict -}}
{{- $out := dict -}}
{{- if .Values.cni.enabled }}{{ $_ := set $out "cni" true }}{{ end -}}
{{- if not .Values.injection.istioLabel }}{{ $_ := set $out "ignoreIstioLabels" true }}{{ end -}}
{{- $secrets := list -}}
{{- range .Values.imagePullSecrets -}}
{{- if kindIs "map" . }}{{ $secrets = append $secrets .name }}{{ else }}{{ $secrets = append $secrets . }}{{ end -}}
{{- end -}}
{{- with $secrets }}{{ $_ := set $out "imagePullSecrets" (join "," .) }}{{ end -}}
{{- with $proxy.tags }}{{ $_ := set $out "tags" . }}{{ end -}}
{{- with $proxy.resources }}{{ $_ := set $out "resources" . }}{{ end -}}
{{- with include "isthmus.concurrency" . }}{{ $_ := set $out "concurrency" (atoi .) }}{{ end -}}
{{- if ne ($proxy.logLevel | default "warning") "warning" }}{{ $_ := set $out "logLevel" $proxy.logLevel }}{{ end -}}
{{- if eq (toString $proxy.mergeMetrics) "false" }}{{ $_ := set $out "noMetricsMerge" true }}{{ end -}}
{{- range $name, $default := dict "includeIPRanges" "*" "includeInboundPorts" "*" "excludeIPRanges" "" "includeOutboundPorts" "" "excludeOutboundPorts" "" "excludeInboundPorts" "" -}}
{{- $value := index $proxy $name -}}
{{- if and (not (kindIs "invalid" $value)) (ne (join "," $value) $default) }}{{ $_ := set $out $name (join "," $value) }}{{ end -}}
{{- end -}}
{{- with $out }}{{ toJson . }}{{ end -}}
{{- end -}}

{{/* isthmus.concurrency is proxy.concurrency, or nothing if that is unset. */}}
{{- define "isthmus.concurrency" -}}
{{- $value := (.Values.proxy).concurrency -}}
{{- if not (kindIs "invalid" $value) -}}
{{- if not (regexMatch "^[0-9]{1,3}$" (toString $value)) -}}
{{- fail (printf "proxy.concurrency is %v, expected a number of threads such as 2" $value) -}}
{{- end -}}
{{- $value -}}
{{- end -}}
{{- end -}}
