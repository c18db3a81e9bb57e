# The east-west gateway: the only entry point for other clusters.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: isthmus-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "gateway") | nindent 4 }}
---
# A gateway starts before the cluster joins a federation, so it polls this ConfigMap for the CA that verifies its control plane.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: isthmus-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "gateway") | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [isthmus-root]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: isthmus-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "gateway") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: isthmus-gateway}
subjects:
- {kind: ServiceAccount, name: isthmus-gateway, namespace: {{ .Release.Namespace }}}
---
apiVersion: v1
kind: Service
metadata:
  name: isthmus-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "gateway") | nindent 4 }}
  {{- $annotations := deepCopy (.Values.gateway.annotations | default dict) }}
  {{- with .Values.gateway.addresses }}{{ $_ := set $annotations "isthmus.dev/addresses" (join "," .) }}{{ end }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.gateway.type }}
  {{- if ne .Values.gateway.type "ClusterIP" }}
  externalTrafficPolicy: Local # avoids a second hop between nodes
  {{- end }}
  selector: {app.kubernetes.io/name: isthmus, app.kubernetes.io/component: gateway}
  ports:
  - {name: tls-clusters, port: 15443, targetPort: clusters}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: isthmus-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "isthmus.labels" (dict "root" . "name" "gateway") | nindent 4 }}
spec:
  replicas: {{ .Values.gateway.replicas }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {app.kubernetes.io/name: isthmus, app.kubernetes.io/component: gateway}
  template:
    metadata:
      labels: {{- include "isthmus.labels" (dict "root" . "name" "gateway") | nindent 8 }}
    spec:
      serviceAccountName: isthmus-gateway
      priorityClassName: system-cluster-critical
      {{- $delay := include "isthmus.seconds" (list "gateway.deregistrationDelay" .Values.gateway.deregistrationDelay "10s") | int }}
      {{- $drain := include "isthmus.seconds" (list "gateway.terminationDrainDuration" .Values.gateway.terminationDrainDuration "30s") | int | max 1 }}
      terminationGracePeriodSeconds: {{ add $delay $drain 10 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        matchLabelKeys: [pod-template-hash] # ignore pods of the previous rollout
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {app.kubernetes.io/name: isthmus, app.kubernetes.io/component: gateway}
      containers:
      - name: gateway
        image: {{ include "isthmus.image" (dict "root" . "name" "proxy") }}
        {{- with .Values.image.pullPolicy }}
        imagePullPolicy: {{ . }}
        {{- end }}
        args:
        - gateway
        - --kubernetes=/var/run/secrets/isthmus
        - --control-plane=isthmus-controlplane.{{ .Release.Namespace }}.svc:15012
        - --run=/run/isthmus
        - --dir=/run/isthmus/state
        - --name=$(POD_NAME)
        - --drain={{ $drain }}s
        {{- if .Values.gateway.noSourceLimit }}
        - --no-source-limit
        {{- end }}
        env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        ports:
        - {name: clusters, containerPort: 15443}
        - {name: health, containerPort: 15021}
        readinessProbe:
          httpGet: {path: /healthz/ready, port: health}
          periodSeconds: 1
          timeoutSeconds: 3 # three failures take 9 s, so a pause does not withdraw the pod
        {{- if $delay }}
        lifecycle:
          preStop: # the load balancer withdraws the pod before clients are told to reconnect
            sleep: {seconds: {{ $delay }}}
        {{- end }}
        resources: {{- toYaml .Values.gateway.resources | nindent 10 }}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: run, mountPath: /run/isthmus}
        - {name: identity, mountPath: /var/run/secrets/isthmus, readOnly: true}
      volumes:
      - name: run
        emptyDir: {medium: Memory}
      - name: identity
        projected:
          sources:
          - serviceAccountToken: {audience: isthmus.dev, expirationSeconds: 3600, path: token}
      {{- with .Values.gateway.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.gateway.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
