{{- /* The control plane's arguments for the root CA key's store and for Vault, as list items. */}}
{{- define "isthmus.rootKeyArgs" }}
{{- $ca := .Values.rootCA }}
{{- $vault := .Values.vault }}
{{- if and (eq $ca.keyLocation "vault") (not $vault.transitKeys) }}
{{- fail "rootCA.keyLocation is vault, which needs vault.transitKeys" }}
{{- else if and (eq $ca.keyLocation "command") (not $ca.signerCommand) }}
{{- fail "rootCA.keyLocation is command, which needs rootCA.signerCommand" }}
{{- else if and $vault.transitKeys $ca.signerCommand (not $ca.keyLocation) }}
{{- fail "vault.transitKeys and rootCA.signerCommand are both set: choose where new keys are created with rootCA.keyLocation" }}
{{- end }}
{{- $flags := dict "root-key" $ca.keyLocation "root-key-command" $ca.signerCommand "root-certificate-lifetime" $ca.certificateLifetime }}
{{- with $vault }}
{{- if .address }}
{{- if not (or .transitKeys .pki) }}
{{- fail "vault.address needs vault.transitKeys or vault.pki" }}
{{- else if eq (empty .tokenSecret) (empty .kubernetes.role) }}
{{- fail "vault.address needs exactly one of vault.kubernetes.role and vault.tokenSecret" }}
{{- end }}
{{- $flags = merge $flags (dict "vault-address" .address "vault-namespace" .namespace "vault-pki" .pki) }}
{{- $_ := set $flags "vault-transit-key" (join "," .transitKeys) }}
{{- if .caSecret }}{{ $_ := set $flags "vault-ca" "/etc/isthmus/vault/ca.crt" }}{{ end }}
{{- if .tokenSecret }}
{{- $_ := set $flags "vault-token-file" "/etc/isthmus/vault/token" }}
{{- else }}
{{- $flags = merge $flags (dict "vault-kubernetes-role" .kubernetes.role "vault-kubernetes-mount" .kubernetes.mount) }}
{{- if .kubernetes.audience }}{{ $_ := set $flags "vault-kubernetes-token-file" "/etc/isthmus/vault/jwt" }}{{ end }}
{{- end }}
{{- else if or .transitKeys .pki .caSecret .tokenSecret .kubernetes.role }}
{{- fail "the values under vault need vault.address" }}
{{- end }}
{{- end }}
{{- range $flag, $value := $flags }}
{{- if $value }}
- {{ printf "--%s=%v" $flag $value | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The sources of the volume /etc/isthmus/vault. The Secrets are optional, because the control plane must start without Vault. */}}
{{- define "isthmus.vaultSources" }}
{{- with .Values.vault }}
{{- with .caSecret }}
- secret: {name: {{ quote . }}, optional: true, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- with .tokenSecret }}
- secret: {name: {{ quote . }}, optional: true, items: [{key: token, path: token}]}
{{- end }}
{{- if and .kubernetes.role .kubernetes.audience }}
- serviceAccountToken: {audience: {{ quote .kubernetes.audience }}, expirationSeconds: 3600, path: jwt}
{{- end }}
{{- end }}
{{- end }}
