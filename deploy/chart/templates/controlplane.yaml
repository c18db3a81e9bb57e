{{- if ne .Release.Namespace "isthmus-system" }}
{{- fail "Isthmus must be installed in the namespace isthmus-system, because its certificates contain that name: add --namespace isthmus-system --create-namespace" }}
{{- end }}
{{- $hostNetwork := .Values.controlPlane.hostNetwork }}
{{- $delay := include "isthmus.seconds" (list "controlPlane.deregistrationDelay" .Values.controlPlane.deregistrationDelay "3s") | int }}
{{- $webhookPort := .Values.controlPlane.webhook.port | default (ternary 9443 10250 $hostNetwork) | int }}
{{- if or (has $webhookPort (list 15004 15005 15011 15012 15013 15014)) (and .Values.controlPlane.metricsService (eq $webhookPort 15015)) }}
{{- fail (printf "controlPlane.webhook.port is %d, which the control plane uses for something else: choose another port" $webhookPort) }}
{{- else if and $hostNetwork (has $webhookPort (list 10248 10249 10250 10256)) }}
{{- fail (printf "controlPlane.webhook.port is %d, which the kubelet or kube-proxy uses: with controlPlane.hostNetwork, choose another port, such as 9443" $webhookPort) }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: isthmus-controlplane
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
spec:
  # The leader sets the selector. If the chart did, a rollback to release 24c33dad would remove it, and Kubernetes would keep the last endpoints forever.
  ports:
  - {name: grpc-proxies, port: 15012, targetPort: 15012}
---
# Any replica injects sidecars and validates configuration.
apiVersion: v1
kind: Service
metadata:
  name: isthmus-webhook
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
spec:
  selector: {{ include "isthmus.selector" (dict "name" (ternary "webhook" "controlplane" $hostNetwork)) }}
  ports:
  - {name: https-webhook, port: 443, targetPort: webhook}
{{- if .Values.controlPlane.metricsService }}
---
# Headless, because Prometheus must scrape each replica, and only the leader serves port 15015.
apiVersion: v1
kind: Service
metadata:
  name: isthmus-metrics
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
spec:
  clusterIP: None
  selector: {{ include "isthmus.selector" (dict "name" "controlplane") }}
  ports:
  - {name: http-metrics, port: 15014, targetPort: 15014}
  - {name: https-observe, port: 15015, targetPort: 15015}
{{- end }}
{{- /*
The leader trusts whoever reaches its loopback ports, so it must never share a node's network. With hostNetwork, a second
Deployment of the same program serves the webhooks there, and takes no part in the election.
*/}}
{{- range $name := ternary (list "controlplane" "webhook") (list "controlplane") $hostNetwork }}
{{- $onHost := eq $name "webhook" }}
{{- $spire := and $.Values.spire.enabled (not $onHost) }}
{{- $workload := dict "root" $ "name" $name "values" (ternary (omit $.Values.controlPlane "autoscaling") $.Values.controlPlane $onHost) }}
{{- with $ }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "isthmus.metadata" $workload | nindent 2 }}
spec:
  {{- include "isthmus.replicas" $workload | nindent 2 }}
  strategy:
    {{- if $onHost }}
    rollingUpdate: {maxUnavailable: 1, maxSurge: 0} # a new pod may need an old one's node for its ports
    {{- else }}
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
    {{- end }}
  selector:
    matchLabels: {{ include "isthmus.selector" $workload }}
  template:
    {{- $annotations := dict "kubectl.kubernetes.io/default-container" "controlplane" "prometheus.io/scrape" "true" "prometheus.io/port" "15014" }}
    {{- if $spire }}{{ $_ := set $annotations "checksum/spire" (include "isthmus.spireConfig" . | sha256sum) }}{{ end }}
    {{- $labels := ternary (dict) (include "isthmus.servingPods" . | fromYaml) $onHost }}
    metadata: {{- include "isthmus.podMetadata" (merge (dict "annotations" $annotations "labels" $labels) $workload) | nindent 6 }}
    spec:
      serviceAccountName: isthmus-controlplane
      terminationGracePeriodSeconds: {{ add $delay 25 }} # to move the proxies, save the state and release the Lease
      {{- if $onHost }}
      hostNetwork: true
      {{- end }}
      {{- include "isthmus.podSettings" $workload | nindent 6 }}
      {{- if $spire }}
      initContainers: {{- include "isthmus.spireContainers" . | nindent 6 }}
      {{- end }}
      containers:
      - name: controlplane
        image: {{ include "isthmus.image" (dict "root" . "name" "controlplane") }}
        args:
        - --kubernetes
        - --dir=/run/isthmus/state
        - --run=/run/isthmus/run
        - --pod=$(POD_NAME)
        - --pod-ip=$(POD_IP)
        - --webhook-listen=:{{ $webhookPort }}
        {{- if $onHost }}
        - --webhook-only
        {{- end }}
        {{- if ne .Values.clusterDomain "cluster.local" }}
        - --cluster-domain={{ .Values.clusterDomain }}
        {{- end }}
        {{- if .Values.dualStack }}
        - --dual-stack
        {{- end }}
        {{- if ne .Values.edge.ports "20000-29999" }}
        - --edge-ports={{ .Values.edge.ports }}
        {{- end }}
        - --proxy-image={{ include "isthmus.image" (dict "root" . "name" "proxy") }}
        {{- with .Values.image.pullPolicy }}
        - --proxy-pull-policy={{ . }}
        {{- end }}
        {{- with include "isthmus.seconds" (list "injection.terminationDrainDuration" .Values.injection.terminationDrainDuration "") }}
        - --proxy-drain={{ . }}s
        {{- end }}
        {{- with include "isthmus.injection" . }}
        - {{ printf "--injection=%s" . | quote }}
        {{- end }}
        {{- with include "isthmus.federationArgs" . | trim }}{{ nindent 8 . }}{{ end }}
        {{- if not $onHost }}{{ with include "isthmus.rootKeyArgs" . | trim }}{{ nindent 8 . }}{{ end }}{{ end }}
        {{- with .Values.gateway.via }}
        - {{ printf "--via=%s" (join "," .) | quote }}
        {{- end }}
        {{- with .Values.gateway.hubPorts }}
        - --hub-ports={{ . }}
        {{- end }}
        {{- if .Values.federation.drain }}
        - --drain
        {{- end }}
        {{- with .Values.rootCA.rotationInterval }}
        {{- $hours := mul (regexFind "^[0-9]+" .) (get (dict "h" 1 "d" 24 "w" 168 "y" 8760) (regexFind ".$" .)) }}
        {{- if gt $hours 43800 }}
        {{- fail (printf "rootCA.rotationInterval is %s, more than half of a root CA's lifetime: use 5y or less" .) }}
        {{- end }}
        - --root-rotation-interval={{ . }}
        {{- end }}
        {{- if .Values.rootCA.certManager.issuerRef.name }}
        - --cert-manager-issuer={{ .Values.rootCA.certManager.issuerRef.kind }}.{{ .Values.rootCA.certManager.issuerRef.group }}/{{ .Values.rootCA.certManager.issuerRef.name }}
        {{- end }}
        {{- if $spire }}
        - --spire-dir=/run/spire
        {{- end }}
        {{- if and .Values.dashboard.enabled .Values.dashboard.externalURL }}
        - {{ print "--dashboard-url=" .Values.dashboard.externalURL | quote }}
        {{- end }}
        {{- if and .Values.controlPlane.metricsService (not $onHost) }}
        - --observe-listen=0.0.0.0:15015
        {{- end }}
        - --log-level={{ .Values.controlPlane.logLevel }}
        {{- if or .Values.controlPlane.requireAdminPermission .Values.dashboard.enabled }}
        - --require-admin-permission
        {{- else if hasKey .Values.controlPlane "requireAdminPermission" }}
        - --require-admin-permission=false
        {{- end }}
        {{- if not .Values.teams.groups }}
        - --no-teams
        {{- end }}
        {{- with .Values.controlPlane.args }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        {{- with .Values.controlPlane.env }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        {{- if $onHost }}
        - {name: webhook, containerPort: {{ $webhookPort }}, hostPort: {{ $webhookPort }}}
        - {name: health, containerPort: 15014, hostPort: 15014}
        {{- else }}
        - {name: proxies, containerPort: 15012}
        - {name: replicas, containerPort: 15011}
        - {name: webhook, containerPort: {{ $webhookPort }}}
        - {name: health, containerPort: 15014}
        {{- end }}
        readinessProbe:
          httpGet: {path: /ready, port: health}
          periodSeconds: 1
          timeoutSeconds: 3 # three failures take 9 s, so a pause does not withdraw the pod
        {{- if $delay }}
        lifecycle:
          preStop: # kube-proxy drops the pod before it stops accepting connections
            sleep: {seconds: {{ $delay }}}
        {{- end }}
        terminationMessagePolicy: FallbackToLogsOnError # isthmus check reports why it exited
        {{- include "isthmus.containerSettings" $workload | nindent 8 }}
        volumeMounts:
        - {name: run, mountPath: /run/isthmus}
        {{- $vaultSources := ternary "" (include "isthmus.vaultSources" . | trim) $onHost }}
        {{- if $vaultSources }}
        - {name: vault, mountPath: /etc/isthmus/vault, readOnly: true}
        {{- end }}
        {{- if $spire }}
        - {name: spire, mountPath: /run/spire}
        {{- end }}
        {{- with .Values.controlPlane.volumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
      # Scratch space. Persistent state is in Secrets.
      - name: run
        emptyDir: {medium: Memory}
      {{- with $vaultSources }}
      - name: vault
        projected:
          sources: {{- nindent 10 . }}
      {{- end }}
      {{- if $spire }}
      - name: spire # apart from run, which may hold the root CA key
        emptyDir: {medium: Memory}
      - name: spire-config
        configMap: {name: isthmus-spire}
      {{- end }}
      {{- with .Values.controlPlane.volumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
{{- include "isthmus.podDisruptionBudget" $workload }}
{{- if not $onHost }}{{ include "isthmus.autoscaler" $workload }}{{ end }}
{{- end }}
{{- end }}
