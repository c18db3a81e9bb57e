{{- /*
This file renders nothing. It completes .Values in place, and Helm renders templates in reverse order of their names, so
all other templates see the result: the chart's defaults, then the profile, then the user's values.

The defaults come from files/defaults.yaml, because helm upgrade --reuse-values replaces values.yaml with the previous
release's. Every value ends up with its declared type: Helm reads the number 20260131 as the float 2.0260131e+07, and
--set-string turns false into a string that templates treat as true.
*/}}
{{- $profile := dict }}
{{- with .Values.profile }}
  {{- $profile = $.Files.Get (printf "files/profiles/%s.yaml" .) | required (printf "profile %q does not exist" .) | fromYaml }}
{{- end }}
{{- range $name, $declared := .Files.Get "files/defaults.yaml" | fromYaml }}
  {{- $path := splitList "." $name }}
  {{- $key := last $path }}
  {{- $user := $.Values }}
  {{- $preset := $profile }}
  {{- range initial $path }}
    {{- if not (index $user .) }}{{ $_ := set $user . dict }}{{ end }}
    {{- $user = index $user . }}
    {{- $preset = index $preset . | default dict }}
  {{- end }}
  {{- $layers := list }}
  {{- range list $declared.default (index $preset $key) (index $user $key) }}
    {{- if not (kindIs "invalid" .) }}{{ $layers = append $layers . }}{{ end }}
  {{- end }}

  {{- if not $layers }}
    {{- $_ := unset $user $key }}
  {{- else if eq $declared.type "string" }}
    {{- $_ := set $user $key (include "isthmus.text" (list $name (last $layers))) }}
  {{- else if eq $declared.type "integer" }}
    {{- $_ := set $user $key (last $layers | int64) }}
  {{- else if eq $declared.type "boolean" }}
    {{- $_ := set $user $key (last $layers | toString | eq "true") }}
  {{- else if eq $declared.type "array" }}
    {{- $_ := set $user $key (last $layers | default list) }}
  {{- else if eq $declared.type "object" }}
    {{- /* Helm has already merged a default that values.yaml shows, and removed the keys that the user set to null. */}}
    {{- if $declared.mergedByHelm }}{{ $layers = list (last $layers) }}{{ end }}
    {{- $merged := dict }}
    {{- range $layers }}
      {{- range $entry, $value := . | default dict }}
        {{- if kindIs "invalid" $value }}
          {{- $_ := unset $merged $entry }}
        {{- else if $declared.ofStrings }}
          {{- $_ := set $merged $entry (include "isthmus.text" (list (printf "%s.%s" $name $entry) $value)) }}
        {{- else }}
          {{- $_ := set $merged $entry $value }}
        {{- end }}
      {{- end }}
    {{- end }}
    {{- $_ := set $user $key $merged }}
  {{- else }}
    {{- $_ := set $user $key (last $layers) }}
  {{- end }}
{{- end }}

{{- /* Users write both [NAME] and [{name: NAME}]. Templates see the second form. */}}
{{- $secrets := list }}
{{- range .Values.imagePullSecrets }}
  {{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
{{- end }}
{{- $_ := set .Values "imagePullSecrets" $secrets }}

{{- /*
A published chart knows its images. isthmus.dev names images that were loaded onto the nodes, and an installation that runs those
keeps that name. The project does not hold the domain, so nothing may be pulled from it.
*/}}
{{- $image := .Values.image }}
{{- $published := index .Chart.Annotations "imageRegistry" }}
{{- if and $published (not $image.registry) (ne $image.pullPolicy "Never") }}
  {{- $_ := set $image "registry" $published }}
  {{- range lookup "apps/v1" "Deployment" .Release.Namespace "isthmus-controlplane" | dig "spec" "template" "spec" "containers" list }}
    {{- if hasPrefix "isthmus.dev/" .image }}{{ $_ := set $image "registry" "" }}{{ end }}
  {{- end }}
{{- end }}
{{- $_ := set $image "registry" ($image.registry | default "isthmus.dev") }}
{{- $_ := set $image "tag" ($image.tag | default (index .Chart.Annotations "imageTag")) }}
{{- $_ := set $image "_otherPullPolicy" $image.pullPolicy }}
{{- if regexMatch "(?i)^([^/]*[.])?isthmus[.]dev[.]?([:/]|$)" $image.registry }}
  {{- $_ := set $image "pullPolicy" "Never" }}
{{- end }}

{{- /* isthmus.text converts a scalar to a string. Its argument is a list of the value's name and the value. */}}
{{- define "isthmus.text" }}
  {{- $value := index . 1 }}
  {{- if not (kindIs "float64" $value) }}
    {{- $value }}
  {{- else if and (eq $value (floor $value)) (lt $value 9007199254740992.0) }}
    {{- int64 $value }}
  {{- else }}
    {{- fail (printf "%s was read as the number %v, which may differ from what you wrote: put it in quotes" (index . 0) $value) }}
  {{- end }}
{{- end }}
