{{- if .Values.controlPlane.admissionPolicy }}
# Two of the control plane's RBAC permissions would lead to all others, and RBAC cannot narrow them. A Secret of the type
# service-account-token yields the provisioner's token, and a webhook with other rules can rewrite any object.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: isthmus-controlplane
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints: # with the API's defaults, because the field is atomic and would otherwise change at every apply
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [secrets], scope: "*"}
    - apiGroups: [admissionregistration.k8s.io]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
      scope: "*"
  matchConditions:
  - name: control-plane
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:isthmus-controlplane'
  validations:
  - message: the Isthmus control plane may create only Secrets of the type Opaque
    expression: request.resource.resource != 'secrets' || dyn(object).type == 'Opaque'
  - message: the Isthmus control plane may not change which requests its webhooks receive
    expression: >-
      request.resource.resource == 'secrets' ||
      dyn(object).webhooks.map(w, [w.?rules, w.?namespaceSelector, w.?objectSelector, w.?matchConditions]) ==
      dyn(oldObject).webhooks.map(w, [w.?rules, w.?namespaceSelector, w.?objectSelector, w.?matchConditions])
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: isthmus-controlplane
  labels: {{- include "isthmus.labels" (dict "root" . "name" "controlplane") | nindent 4 }}
spec:
  policyName: isthmus-controlplane
  validationActions: [Deny]
{{- end }}
