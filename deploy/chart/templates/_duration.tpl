{{/*
isthmus.seconds converts a duration to seconds. Its argument is a list of the value's name, the value and a default.
The default applies if the value is missing, as after helm upgrade --reuse-values. An empty default gives no output.
*/}}
{{- define "isthmus.seconds" -}}
{{- $value := index . 1 -}}
{{- $text := ternary (index . 2) (toString $value) (or (kindIs "invalid" $value) (eq (toString $value) "")) -}}
{{- if $text -}}
{{- if not (regexMatch "^(0|([0-9]{1,6}[hms])+)$" $text) -}}
{{- fail (printf "%s is %q, expected a duration in whole seconds, such as 30s or 2m" (index . 0) $text) -}}
{{- end -}}
{{- $start := toDate "2006-01-02" "2000-01-01" -}}
{{- sub (mustDateModify $text $start | unixEpoch) (unixEpoch $start) -}}
{{- end -}}
{{- end -}}
