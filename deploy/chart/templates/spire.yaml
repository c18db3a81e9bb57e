{{- if .Values.spire.enabled }}
{{- if not (and .Values.federation.name .Values.federation.cluster) }}
{{- fail "spire.enabled needs federation.name and federation.cluster, which form SPIRE's trust domain: set both, also with federation.joinTokenSecret" }}
{{- end }}
{{- if not .Values.spire.image }}
{{- fail "spire.enabled needs spire.image, the image of the SPIRE server" }}
{{- end }}
{{- if not (or (hasKey .Values.podSecurityContext "runAsUser") (eq .Values.profile "openshift")) }}
{{- fail "spire.enabled needs podSecurityContext.runAsUser, because SPIRE and the control plane share private files and their images have different users" }}
{{- end }}
{{- if has (.Values.controlPlane.webhook.port | default 0 | int) (list 15018 15019) }}
{{- fail "controlPlane.webhook.port is a port that SPIRE uses: with spire.enabled, choose one other than 15018 and 15019" }}
{{- end }}
{{- with .Values.controlPlane.autoscaling }}
{{- if and .enabled (not (or .metrics (($.Values.spire.resources).requests).cpu (($.Values.spire.resources).limits).cpu)) }}
{{- fail "controlPlane.autoscaling needs a CPU request in every container: set spire.resources.requests.cpu or controlPlane.autoscaling.metrics" }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "isthmus.metadata" (dict "root" . "name" "spire") | nindent 2 }}
data:
  server.conf: |
    {{- include "isthmus.spireConfig" . | nindent 4 }}
{{- end }}
