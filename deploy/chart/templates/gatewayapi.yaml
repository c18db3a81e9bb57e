{{- if and .Values.gatewayAPI.adoptIstioClass (not .Values.gatewayAPI.gateways) }}
{{- fail "gatewayAPI.adoptIstioClass needs the provisioner: set gatewayAPI.gateways=true" }}
{{- end }}
{{- if .Values.gatewayAPI.gateways }}
{{- $namespaces := .Values.gatewayAPI.namespaces | uniq }}
{{- if has .Release.Namespace $namespaces }}
{{- fail "gatewayAPI.namespaces lists isthmus-system, which holds the CA keys and cannot have Gateways: remove it" }}
{{- end }}
{{- /* Whatever lets the control plane's pods be admitted and scheduled applies to this pod too. */}}
{{- $values := pick .Values.controlPlane "nodeSelector" "tolerations" "priorityClassName" "podLabels" "podAnnotations" }}
{{- $_ := set $values "affinity" (pick .Values.controlPlane.affinity "nodeAffinity") }}
{{- $resources := pick (.Values.controlPlane.resources | default dict) "limits" | deepCopy }}
{{- $_ := set $resources "requests" (dict "cpu" "10m" "memory" "32Mi") }}
{{- $_ := set $values "resources" (mergeOverwrite $resources .Values.gatewayAPI.resources) }}
{{- $workload := dict "root" . "name" "provisioner" "values" $values }}
{{- $balancer := pick .Values.gatewayAPI "annotations" "minReadySeconds" }}
{{- if eq .Values.gatewayAPI.externalTrafficPolicy "Cluster" }}{{ $_ := set $balancer "externalTrafficPolicy" "Cluster" }}{{ end }}
{{- with .Values.ipFamilyPolicy }}{{ $_ := set $balancer "ipFamilyPolicy" . }}{{ end }}
{{- $_ := set $balancer "deregistrationSeconds" (include "isthmus.seconds" (list "gatewayAPI.deregistrationDelay" .Values.gatewayAPI.deregistrationDelay "10s") | int) }}
# The provisioner of the Gateway API's Gateways. It has the RBAC permissions that the control plane must not have;
# docs/security.md lists them.
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "isthmus.metadata" $workload | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-provisioner
  labels: {{- include "isthmus.labels" $workload | nindent 4 }}
rules:
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses, gateways, listenersets, referencegrants]
  verbs: [list, watch]
# A Gateway admits ListenerSets by the labels of their namespaces.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses]
  verbs: [create]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways/status]
  verbs: [update]
{{- if .Values.gatewayAPI.adoptIstioClass }}
# It replaces Istio's class once no istiod runs.
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses]
  resourceNames: [istio]
  verbs: [delete]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
{{- end }}
# The owner of the Roles that it creates.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings]
  resourceNames: [isthmus-gateways]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: isthmus-provisioner
  labels: {{- include "isthmus.labels" $workload | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: isthmus-provisioner}
subjects:
- {kind: ServiceAccount, name: isthmus-provisioner, namespace: {{ .Release.Namespace }}}
---
# It rolls the gateways once all control-plane pods inject a new image.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "isthmus.metadata" $workload | nindent 2 }}
rules:
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "isthmus.metadata" $workload | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: isthmus-provisioner}
subjects:
- {kind: ServiceAccount, name: isthmus-provisioner, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: isthmus-gateways
  labels: {{- include "isthmus.labels" $workload | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [serviceaccounts, services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [roles, rolebindings]
  verbs: [get, list, watch, create, patch, delete]
# It reads no Secret, but Kubernetes lets it grant only the permissions that it has.
- apiGroups: [""]
  resources: [secrets]
  verbs: [list, watch]
{{- range $namespaces | default (list "") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if . }}RoleBinding{{ else }}ClusterRoleBinding{{ end }}
metadata:
  name: isthmus-gateways
  {{- with . }}
  namespace: {{ quote . }}
  {{- end }}
  labels: {{- include "isthmus.labels" $workload | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: isthmus-gateways}
subjects:
- {kind: ServiceAccount, name: isthmus-provisioner, namespace: {{ $.Release.Namespace }}}
{{- end }}
---
# One pod suffices: traffic, routes and certificate renewals do not depend on it.
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "isthmus.metadata" $workload | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # two releases would undo each other's writes
  selector:
    matchLabels: {{ include "isthmus.selector" $workload }}
  template:
    metadata: {{- include "isthmus.podMetadata" $workload | nindent 6 }}
    spec:
      serviceAccountName: isthmus-provisioner
      {{- include "isthmus.podSettings" $workload | nindent 6 }}
      containers:
      - name: provisioner
        image: {{ include "isthmus.image" (dict "root" . "name" "controlplane") }}
        args:
        - provisioner
        - --replicas={{ .Values.gatewayAPI.replicas }}
        - {{ print "--load-balancer=" (toJson $balancer) | quote }}
        {{- with $namespaces }}
        - --namespaces={{ join "," . }}
        {{- end }}
        {{- if .Values.gatewayAPI.adoptIstioClass }}
        - --adopt-istio-class
        {{- end }}
        - --log-level={{ .Values.controlPlane.logLevel }}
        terminationMessagePolicy: FallbackToLogsOnError
        {{- include "isthmus.containerSettings" $workload | nindent 8 }}
{{- end }}
