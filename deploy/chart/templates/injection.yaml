{{- /* One webhook for each way to ask for a sidecar: a selector knows no "or". A pod that opts out by a label matches none, so it starts while the webhook is down. */}}
{{- define "isthmus.webhook" }}
- name: {{ .name }}.inject.isthmus.dev
  clientConfig:
    service: {name: isthmus-webhook, namespace: {{ .root.Release.Namespace }}, path: /inject, port: 443}
  rules:
  - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE], scope: Namespaced}
  admissionReviewVersions: [v1]
  sideEffects: None
  reinvocationPolicy: IfNeeded
  failurePolicy: Fail
  timeoutSeconds: 5
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, {{ .root.Release.Namespace }}]}
    {{- range .namespace }}
    - {{ . }}
    {{- end }}
  objectSelector:
    matchExpressions:
    - {key: isthmus.dev/inject, operator: NotIn, values: [disabled, "false"]}
    {{- /* Istio's opt-out applies unless it is meant for an Istio in this cluster, or the pod has our label. */}}
    {{- if and (or .root.Values.injection.istioLabel .revision) (ne .name "pod") }}
    - {key: sidecar.istio.io/inject, operator: NotIn, values: ["false"]}
    {{- end }}
    {{- if ne .name "pod" }}
    - {key: isthmus.dev/inject, operator: NotIn, values: [enabled]}
    {{- end }}
    {{- with .pod }}
    - {{ . }}
    {{- end }}
{{- end }}
{{- $ours := "{key: isthmus.dev/inject, operator: In, values: [enabled]}" }}
{{- $silent := "{key: isthmus.dev/inject, operator: DoesNotExist}" }}
# The control plane adds the CA bundle.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: isthmus-inject
  annotations: {{- include "isthmus.webhookAnnotations" . | nindent 4 }}
    {{- if .Values.cni.enabled }}
    isthmus.dev/cni-namespace: {{ .Values.cni.namespace | quote }} # where isthmus check finds the node agents
    {{- end }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
webhooks:
{{- include "isthmus.webhook" (dict "root" . "name" "namespace" "namespace" (list $ours) "pod" "") }}
{{- include "isthmus.webhook" (dict "root" . "name" "pod" "namespace" (list) "pod" $ours) }}
{{- /* https://istio.io/latest/docs/setup/additional-setup/sidecar-injection/#controlling-the-injection-policy */}}
{{- $undecided := list $silent "{key: istio-injection, operator: DoesNotExist}" }}
{{- if .Values.injection.istioLabel }}
{{- $revision := "{key: istio.io/rev, operator: Exists}" }}
{{- include "isthmus.webhook" (dict "root" . "name" "istio" "namespace" (list $silent "{key: istio-injection, operator: In, values: [enabled]}") "pod" "") }}
{{- include "isthmus.webhook" (dict "root" . "name" "istio-rev" "namespace" (append $undecided $revision) "pod" "") }}
{{- include "isthmus.webhook" (dict "root" . "name" "istio-pod" "namespace" $undecided "pod" `{key: sidecar.istio.io/inject, operator: In, values: ["true"]}`) }}
{{- include "isthmus.webhook" (dict "root" . "name" "istio-pod-rev" "namespace" $undecided "pod" $revision) }}
{{- else }}
{{- /* The selectors of an Istio revision named isthmus. Those of Istio's own revisions match none of these pods. */}}
{{- $revision := "{key: istio.io/rev, operator: In, values: [isthmus]}" }}
{{- include "isthmus.webhook" (dict "root" . "name" "istio-rev" "revision" true "namespace" (append $undecided $revision) "pod" "") }}
{{- include "isthmus.webhook" (dict "root" . "name" "istio-pod-rev" "revision" true "namespace" (append $undecided "{key: istio.io/rev, operator: DoesNotExist}") "pod" $revision) }}
{{- end }}
