{{- if .Values.dashboard.enabled }}
{{- $d := .Values.dashboard }}
{{- $workload := dict "root" . "name" "dashboard" "values" $d }}
{{- $labels := include "isthmus.labels" $workload }}
{{- if and (hasKey .Values.controlPlane "requireAdminPermission") (not .Values.controlPlane.requireAdminPermission) }}
{{- fail "dashboard.enabled with controlPlane.requireAdminPermission=false would make the dashboard an administrator: unset the latter" }}
{{- end }}
{{- if and $d.oidc.issuer (not (and $d.oidc.clientID $d.externalURL)) }}
{{- fail "dashboard.oidc.issuer requires dashboard.oidc.clientID and dashboard.externalURL" }}
{{- end }}
{{- if and $d.groups (not $d.oidc.issuer) }}
{{- fail "dashboard.groups lists OIDC groups, so it requires dashboard.oidc.issuer" }}
{{- end }}
{{- /* What `isthmus dashboard serve` would reject at its start. */}}
{{- $host := `([-\w.~\pL]+|\[[0-9a-fA-F.]*:[0-9a-fA-F:.]+\])(:\d*)?` }}
{{- if and $d.externalURL (not (regexMatch (printf `^(?i:https?)://%s/*\??#?$` $host) (toString $d.externalURL))) }}
{{- fail (printf "dashboard.externalURL %q must be https://HOST or http://HOST, without a path" (toString $d.externalURL)) }}
{{- end }}
{{- $address := `(localhost|\d+(\.\d+){3}|\[[0-9a-fA-F:.]+\])(:\d*)?` }}
{{- $issuer := printf `^((?i:https)://%s|(?i:http)://%s)([/?]([^\s%%]|%%[0-9a-fA-F]{2})*)?$` $host $address }}
{{- if and $d.oidc.issuer (not (regexMatch $issuer (toString $d.oidc.issuer))) }}
{{- fail (printf "dashboard.oidc.issuer %q must be an https URL, such as https://login.example.com" (toString $d.oidc.issuer)) }}
{{- end }}
{{- if and $d.oidc.issuer (contains `"` (join "," $d.oidc.scopes)) }}
{{- fail "dashboard.oidc.scopes contains a quotation mark: list each scope as an item, such as [email, groups]" }}
{{- end }}
{{- range $i, $group := $d.groups }}
{{- range $permission := list "view" "write" "tap" }}
{{- range $item := get $group $permission | default list }}
{{- if not $group.name }}
{{- fail (printf "dashboard.groups[%d].name is empty: set the name of an OIDC group" $i) }}
{{- end }}
{{- if not (regexMatch `^((\*|[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?),)+$` (print $item ",")) }}
{{- fail (printf "dashboard.groups[%d].%s has the invalid namespace %q: list each namespace as an item, or '*' for all" $i $permission $item) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "isthmus.metadata" $workload | nindent 2 }}
---
# It reads from the leader through a forwarded port. Without the Role isthmus-admin, that changes no membership or trust.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "isthmus.metadata" $workload | nindent 2 }}
rules:
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [pods/portforward], verbs: [get, create]}
- {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get]} # one names the leader
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "isthmus.metadata" $workload | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: isthmus-dashboard}
subjects:
- {kind: ServiceAccount, name: isthmus-dashboard, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-dashboard
  labels: {{- $labels | nindent 4 }}
rules:
- {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
- {apiGroups: [authorization.k8s.io], resources: [subjectaccessreviews], verbs: [create]}
- {apiGroups: [""], resources: [namespaces], verbs: [list]}
{{- if $d.allowWrites }}
- {apiGroups: [networking.istio.io], resources: [virtualservices], verbs: [get, update]}
- {apiGroups: [gateway.networking.k8s.io], resources: [httproutes, grpcroutes], verbs: [get, update]}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-dashboard
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: isthmus-dashboard}
subjects:
- {kind: ServiceAccount, name: isthmus-dashboard, namespace: {{ .Release.Namespace }}}
---
# Bind users to this role and the next. Only the dashboard checks their resources.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-dashboard-write
  labels: {{- $labels | nindent 4 }}
rules:
- {apiGroups: [dashboard.isthmus.dev], resources: [routes], verbs: [update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-dashboard-tap
  labels: {{- $labels | nindent 4 }}
rules:
- {apiGroups: [dashboard.isthmus.dev], resources: [taps], verbs: [create]}
---
apiVersion: v1
kind: Service
metadata: {{- include "isthmus.metadata" $workload | nindent 2 }}
spec:
  selector: {{ include "isthmus.selector" $workload }}
  ports:
  - {name: http, port: 80, targetPort: 8080}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "isthmus.metadata" $workload | nindent 2 }}
spec:
  replicas: 1 # sessions are in memory
  selector:
    matchLabels: {{ include "isthmus.selector" $workload }}
  template:
    metadata: {{- include "isthmus.podMetadata" $workload | nindent 6 }}
    spec:
      serviceAccountName: isthmus-dashboard
      {{- include "isthmus.podSettings" $workload | nindent 6 }}
      containers:
      - name: dashboard
        image: {{ include "isthmus.image" (dict "root" . "name" "controlplane") }}
        command: [/isthmus, dashboard, serve]
        args:
        - --kubernetes
        - --listen=:8080
        {{- with $d.externalURL }}
        - {{ print "--external-url=" . | quote }}
        {{- end }}
        {{- if $d.allowWrites }}
        - --allow-writes
        {{- end }}
        {{- if $d.allowTap }}
        - --allow-tap
        {{- end }}
        {{- if $d.oidc.issuer }}
        - {{ print "--oidc-issuer=" $d.oidc.issuer | quote }}
        - {{ print "--oidc-client-id=" $d.oidc.clientID | quote }}
        - {{ print "--oidc-scopes=" (join "," $d.oidc.scopes) | quote }}
        {{- if $d.oidc.clientSecretName }}
        - --oidc-client-secret-file=/etc/isthmus/oidc/client-secret
        {{- end }}
        {{- if $d.oidc.caConfigMapName }}
        - --oidc-ca-file=/etc/isthmus/oidc/ca.crt
        {{- end }}
        {{- end }}
        {{- range $group := $d.groups }}
        {{- range $permission := list "view" "write" "tap" }}
        {{- with get $group $permission }}
        - {{ printf "--grant=%s:%s=%s" $permission $group.name (join "," .) | quote }}
        {{- end }}
        {{- end }}
        {{- end }}
        {{- with $d.args }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with $d.env }}
        env: {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - {name: http, containerPort: 8080}
        readinessProbe:
          httpGet: {path: /healthz, port: http, httpHeaders: [{name: Host, value: localhost}]}
          periodSeconds: 2
          timeoutSeconds: 3
        {{- include "isthmus.containerSettings" $workload | nindent 8 }}
      {{- if or $d.oidc.clientSecretName $d.oidc.caConfigMapName }}
        volumeMounts:
        - {name: oidc, mountPath: /etc/isthmus/oidc, readOnly: true}
      volumes:
      - name: oidc
        projected:
          sources:
          {{- with $d.oidc.clientSecretName }}
          - secret: {name: {{ quote . }}, items: [{key: client-secret, path: client-secret}]}
          {{- end }}
          {{- with $d.oidc.caConfigMapName }}
          - configMap: {name: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
          {{- end }}
      {{- end }}
{{- end }}
