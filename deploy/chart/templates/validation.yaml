{{- define "isthmus.validation" }}
- name: {{ .name }}.validate.isthmus.dev
  clientConfig:
    service: {name: isthmus-webhook, namespace: {{ .root.Release.Namespace }}, path: {{ .path }}, port: 443}
  rules:
  {{- /* "*" matches no subresource, so status updates pass. */}}
  {{- if .own }}
  - {apiGroups: [isthmus.dev], apiVersions: ["*"], resources: ["*"], operations: [CREATE, UPDATE], scope: Namespaced}
  {{- else if .gatewayAPI }}
  - {apiGroups: [gateway.networking.k8s.io], apiVersions: ["*"], resources: ["*"], operations: [CREATE, UPDATE], scope: Namespaced}
  {{- else }}
  - {apiGroups: [networking.istio.io, security.istio.io, telemetry.istio.io, extensions.istio.io], apiVersions: ["*"], resources: ["*"], operations: [CREATE, UPDATE], scope: Namespaced}
  - {apiGroups: [multicluster.x-k8s.io], apiVersions: ["*"], resources: [serviceexports], operations: [CREATE, UPDATE], scope: Namespaced}
  {{- end }}
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  timeoutSeconds: 5
  {{- with .namespace }}
  namespaceSelector:
    matchExpressions:
    {{- range . }}
    - {{ . }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $path := ternary "/validate" "/validate/warn" (eq .Values.validation.mode "reject") }}
# The control plane adds the CA bundle.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: isthmus-validate
  annotations: {{- include "isthmus.webhookAnnotations" . | nindent 4 }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
webhooks:
{{- include "isthmus.validation" (dict "root" . "name" "isthmus" "path" $path "own" true) }}
{{- /* Other controllers share the Gateway API's objects, so they get only warnings. */}}
{{- include "isthmus.validation" (dict "root" . "name" "gateway-api" "path" "/validate/warn" "gatewayAPI" true) }}
{{- if .Values.injection.istioLabel }}
{{- include "isthmus.validation" (dict "root" . "name" "istio" "path" $path) }}
{{- else }}
{{- /* Istio runs in this cluster too. Outside our namespaces its objects may be meant for it, so they get only warnings. */}}
{{- $system := printf "{key: kubernetes.io/metadata.name, operator: In, values: [%s]}" .Release.Namespace }}
{{- $elsewhere := printf "{key: kubernetes.io/metadata.name, operator: NotIn, values: [%s]}" .Release.Namespace }}
{{- include "isthmus.validation" (dict "root" . "name" "istio" "path" $path "namespace" (list $elsewhere "{key: isthmus.dev/inject, operator: In, values: [enabled]}")) }}
{{- include "isthmus.validation" (dict "root" . "name" "istio-root" "path" $path "namespace" (list $system)) }}
{{- $others := list $elsewhere "{key: isthmus.dev/inject, operator: NotIn, values: [enabled]}" }}
{{- include "isthmus.validation" (dict "root" . "name" "istio-rev" "path" $path "namespace" (append $others "{key: istio.io/rev, operator: In, values: [isthmus]}")) }}
{{- include "isthmus.validation" (dict "root" . "name" "istio-shared" "path" "/validate/warn" "namespace" (append $others "{key: istio.io/rev, operator: NotIn, values: [isthmus]}")) }}
{{- end }}
