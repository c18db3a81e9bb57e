{{/*
Settings that the chart's workloads share. Unless a template says otherwise, its argument is a dict:

  root    the top-level context
  name    the component, as in the label app.kubernetes.io/component
  values  the workload's block of values; it may omit any key
  object  the name of the Deployment (default: isthmus-NAME)

Include them with nindent. gateway.yaml uses all of them.
*/}}

{{/* isthmus.selector is a flow mapping of the labels that select a workload's pods. */}}
{{- define "isthmus.selector" -}}
{app.kubernetes.io/name: isthmus, app.kubernetes.io/component: {{ .name }}}
{{- end }}

{{/* isthmus.servingPods selects the control-plane pods that serve proxies when they are ready, which standbys of release 24c33dad do not. */}}
{{- define "isthmus.servingPods" -}}
{app.kubernetes.io/name: isthmus, app.kubernetes.io/component: controlplane, isthmus.dev/serves-proxies: "true"}
{{- end }}

{{/* isthmus.metadata is the metadata of an object that is named after its workload. */}}
{{- define "isthmus.metadata" -}}
name: {{ .object | default (print "isthmus-" .name) }}
namespace: {{ .root.Release.Namespace }}
labels: {{- include "isthmus.labels" . | nindent 2 }}
{{- end }}

{{/*
isthmus.podMetadata is the metadata of a pod template, with podLabels and podAnnotations.
The optional arguments labels and annotations are the workload's own. Values may replace such an annotation, but no label.
*/}}
{{- define "isthmus.podMetadata" -}}
{{- $labels := merge (include "isthmus.labels" . | fromYaml) (.labels | default dict) -}}
{{- range $key, $value := .values.podLabels }}
  {{- if and (hasKey $labels $key) (ne $value (get $labels $key)) }}
    {{- fail (printf "podLabels of the %s pods sets %s, which the chart sets itself: remove it" $.name $key) }}
  {{- end }}
  {{- $_ := set $labels $key $value }}
{{- end -}}
labels: {{- toYaml $labels | nindent 2 }}
{{- with mergeOverwrite (dict) (.annotations | default dict) (.values.podAnnotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* isthmus.podPlacement has the fields of a pod spec that also suit a DaemonSet: pull secrets, priority and node selection. */}}
{{- define "isthmus.podPlacement" -}}
{{- $spec := pick .values "priorityClassName" "tolerations" "affinity" -}}
{{- $_ := set $spec "nodeSelector" (mergeOverwrite (dict "kubernetes.io/os" "linux") (.values.nodeSelector | default dict)) -}}
{{- $_ := set $spec "imagePullSecrets" .root.Values.imagePullSecrets -}}
{{- range $key, $value := $spec }}{{ if not $value }}{{ $_ := unset $spec $key }}{{ end }}{{ end -}}
{{- toYaml $spec }}
{{- end }}

{{/*
isthmus.podSettings has isthmus.podPlacement, the pod's security context and the spread over zones and nodes.
The optional argument securityContext adds fields to the security context.
*/}}
{{- define "isthmus.podSettings" -}}
{{- $own := dict "labelSelector" (dict "matchLabels" (include "isthmus.selector" . | fromYaml)) -}}
{{- /* A rollout is spread without regard to the pods that it replaces. */ -}}
{{- $_ := set $own "matchLabelKeys" (list "pod-template-hash") -}}
{{- $values := deepCopy .values -}}
{{- if not $values.topologySpreadConstraints }}
  {{- $_ := set $values "topologySpreadConstraints" (list (dict "topologyKey" "topology.kubernetes.io/zone") (dict "topologyKey" "kubernetes.io/hostname")) }}
  {{- /* The scheduler scores only nodes that have every topology key, so nodes without a zone need the anti-affinity. */}}
  {{- $apart := dict "weight" 100 "podAffinityTerm" (merge (dict "topologyKey" "kubernetes.io/hostname") $own) }}
  {{- if not (hasKey ($values.affinity | default dict) "podAntiAffinity") }}
    {{- $_ := set $values "affinity" (merge (dict "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $apart))) ($values.affinity | default dict)) }}
  {{- end }}
{{- end }}
{{- range $values.topologySpreadConstraints }}
  {{- $_ := merge . (dict "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway") (ternary (dict) $own (hasKey . "labelSelector")) }}
{{- end -}}
{{ include "isthmus.podPlacement" (dict "root" .root "values" $values) }}
securityContext: {{- mergeOverwrite (dict) .root.Values.podSecurityContext (.securityContext | default dict) | toYaml | nindent 2 }}
topologySpreadConstraints: {{- toYaml $values.topologySpreadConstraints | nindent 0 }}
{{- end }}

{{/*
isthmus.containerSettings has a container's pull policy, resources and a security context for the Pod Security level restricted.
otherImage marks a container whose image is not from image.registry.
*/}}
{{- define "isthmus.containerSettings" -}}
{{- with ternary (index .root.Values.image "_otherPullPolicy") .root.Values.image.pullPolicy (hasKey . "otherImage") -}}
imagePullPolicy: {{ . }}
{{ end -}}
{{- with .values.resources -}}
resources: {{- toYaml . | nindent 2 }}
{{ end -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* isthmus.replicas is a Deployment's replica count. It is omitted under an autoscaler, which every sync would otherwise undo. */}}
{{- define "isthmus.replicas" -}}
{{- if and (hasKey .values "replicas") (not (.values.autoscaling).enabled) -}}
replicas: {{ .values.replicas }}
{{- end }}
{{- end }}

{{/* isthmus.podDisruptionBudget is a YAML document, or nothing. Include it without indentation. */}}
{{- define "isthmus.podDisruptionBudget" }}
{{- $budget := .values.podDisruptionBudget }}
{{- if $budget.enabled }}
{{- $fewest := .values.replicas }}
{{- if (.values.autoscaling).enabled }}{{ $fewest = .values.autoscaling.minReplicas }}{{ end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "isthmus.metadata" . | nindent 2 }}
spec:
  selector:
    matchLabels: {{ include "isthmus.selector" . }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- if eq (toString $fewest) "1" }}
  maxUnavailable: 1 # any stricter budget would block a drain forever
  {{- else if hasKey $budget "minAvailable" }}
  minAvailable: {{ $budget.minAvailable }}
  {{- else }}
  maxUnavailable: {{ $budget.maxUnavailable }}
  {{- end }}
{{- end }}
{{- end }}

{{/* isthmus.autoscaler is a YAML document with a HorizontalPodAutoscaler, or nothing. Include it without indentation. */}}
{{- define "isthmus.autoscaler" }}
{{- $scaling := .values.autoscaling }}
{{- if $scaling.enabled }}
{{- if gt $scaling.minReplicas $scaling.maxReplicas }}
{{- fail (printf "autoscaling.minReplicas of the %s pods is %d, more than maxReplicas: raise autoscaling.maxReplicas" .name $scaling.minReplicas) }}
{{- end }}
{{- if not (or $scaling.metrics ((.values.resources).requests).cpu ((.values.resources).limits).cpu) }}
{{- fail (printf "autoscaling of the %s pods needs a CPU request: set resources.requests.cpu or autoscaling.metrics" .name) }}
{{- end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "isthmus.metadata" . | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ .object | default (print "isthmus-" .name) }}}
  minReplicas: {{ $scaling.minReplicas }}
  maxReplicas: {{ $scaling.maxReplicas }}
  metrics:
  {{- with $scaling.metrics }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  - type: Resource
    resource:
      name: cpu
      target: {type: Utilization, averageUtilization: {{ $scaling.targetCPUUtilizationPercentage }}}
  {{- end }}
  {{- with $scaling.behavior }}
  behavior: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
