{{/*
isthmus.serviceOptions has the fields of a Service spec that configure its load balancer. Its argument is a block of values
with type, externalTrafficPolicy, loadBalancerIP, loadBalancerClass and loadBalancerSourceRanges. Include it with nindent.
*/}}
{{- define "isthmus.serviceOptions" -}}
type: {{ .type }}
{{- if ne .type "ClusterIP" }}
externalTrafficPolicy: {{ .externalTrafficPolicy | default "Local" }}
{{- end }}
{{- range $key, $value := pick . "loadBalancerIP" "loadBalancerClass" "loadBalancerSourceRanges" }}
{{- if $value }}
{{- if ne $.type "LoadBalancer" }}
{{- fail (printf "%s has no effect on a Service of type %s: remove it, or set the type to LoadBalancer" $key $.type) }}
{{- end }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/*
isthmus.ipFamilyPolicy is the ipFamilyPolicy of a gateway's Service, for the same argument. A fixed address is of one family.
Source ranges restrict only their own family, so without an IPv6 range every IPv6 client would be admitted.
*/}}
{{- define "isthmus.ipFamilyPolicy" -}}
{{- $annotated := get (.annotations | default dict) "service.beta.kubernetes.io/load-balancer-source-ranges" }}
{{- $ranges := join "," (.loadBalancerSourceRanges | default list) | default $annotated | toString }}
{{- if or .loadBalancerIP (and $ranges (not (contains ":" $ranges))) }}SingleStack{{ else }}PreferDualStack{{ end }}
{{- end }}
