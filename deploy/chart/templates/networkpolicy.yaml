{{- if .Values.networkPolicy.enabled }}
{{- $gateways := list (dict "podSelector" (dict "matchLabels" (include "isthmus.selector" (dict "name" "gateway") | fromYaml))) }}
{{- $replicas := list (dict "podSelector" (dict "matchLabels" (include "isthmus.selector" (dict "name" "controlplane") | fromYaml))) }}
{{- $metricsFrom := .Values.networkPolicy.metricsFrom }}
{{- /* For each component, the ports and who may connect to them. The kubelet's probes need no rule. */}}
{{- $allowed := dict
  "controlplane" (dict "15011" $replicas "15012" (list) "webhook" (list) "15013" $gateways "15014" $metricsFrom)
  "gateway" (dict "15443" (list) "15020" $metricsFrom) }}
{{- if .Values.controlPlane.metricsService }}{{ $_ := set $allowed.controlplane "15015" $metricsFrom }}{{ end }}
{{- range list "ingress" "egress" }}
  {{- if (index $.Values .).enabled }}{{ $_ := set $allowed (print . "gateway") (dict "15020" $metricsFrom) }}{{ end }}
{{- end }}
{{- if .Values.edge.enabled }}{{ $_ := set $allowed "edge" (dict "15008" $gateways "15020" $metricsFrom) }}{{ end }}
{{- if .Values.dashboard.enabled }}{{ $_ := set $allowed "dashboard" (dict "8080" (list)) }}{{ end }}
{{- if .Values.gatewayAPI.gateways }}{{ $_ := set $allowed "provisioner" (dict) }}{{ end }}
{{- range $name, $ports := $allowed }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "isthmus.metadata" (dict "root" $ "name" $name) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ include "isthmus.selector" (dict "name" $name) }}
  policyTypes: [Ingress, Egress]
  egress: [{}] # the addresses of the API server and of other clusters are not known here
  {{- if $ports }}
  ingress:
  {{- end }}
  {{- range $port, $from := $ports }}
  - ports: [{protocol: TCP, port: {{ $port }}}]
    {{- with $from }}
    from: {{ toJson . }}
    {{- end }}
  {{- end }}
  {{- if and (eq $name "gateway") $.Values.gateway.hubPorts }}
  {{- $range := splitList "-" $.Values.gateway.hubPorts }}
  - ports: [{protocol: TCP, port: {{ first $range }}, endPort: {{ last $range }}}] # members behind NAT
  {{- end }}
  {{- if eq $name "edge" }}
  {{- $range := splitList "-" $.Values.edge.ports }}
  - ports: [{protocol: TCP, port: {{ first $range }}, endPort: {{ last $range }}}] # imported services
    {{- with $.Values.networkPolicy.edgeFrom }}
    from: {{ toJson . }}
    {{- end }}
  {{- end }}
  {{- if has $name (list "ingressgateway" "egressgateway") }}
  - ports: # Gateway objects decide which ports are open
    - {protocol: TCP, port: 1, endPort: {{ sub 15020 1 }}}
    - {protocol: TCP, port: 15021, endPort: 65535}
    - {protocol: UDP, port: 1, endPort: 65535}
  {{- end }}
{{- end }}
{{- end }}
