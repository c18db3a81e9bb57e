{{/* isthmus.spireConfig is the configuration of the SPIRE server in each control plane pod. Its paths are those of --spire-dir. */}}
{{- define "isthmus.spireConfig" -}}
server {
  trust_domain = "{{ .Values.federation.cluster }}.{{ .Values.federation.name }}"
  socket_path  = "/run/spire/api.sock"
  data_dir     = "/run/spire/data"
  log_level    = "{{ upper .Values.spire.logLevel }}"
  # SPIRE always opens a port for agents. There are none.
  bind_address = "127.0.0.1"
  bind_port    = 15018
  # SPIRE signs with a CA until a sixth of its lifetime is left. That must cover a proxy certificate's 12 hours.
  ca_ttl = "168h"
}
plugins {
  DataStore "sql" {
    plugin_data {
      database_type     = "sqlite3"
      connection_string = "/run/spire/data/datastore.sqlite3"
    }
  }
  KeyManager "memory" {
    plugin_data {}
  }
  UpstreamAuthority "disk" {
    plugin_data {
      cert_file_path   = "/run/spire/upstream/upstream.pem"
      key_file_path    = "/run/spire/upstream/upstream.key"
      bundle_file_path = "/run/spire/upstream/roots.pem"
    }
  }
}
health_checks {
  listener_enabled = true
  bind_address     = "0.0.0.0"
  bind_port        = "15019"
}
{{- end }}

{{/* isthmus.spireContainers are the init containers of a control plane pod. SPIRE starts before the control plane and stops after it. */}}
{{- define "isthmus.spireContainers" -}}
- name: spire-init
  image: {{ include "isthmus.image" (dict "root" . "name" "controlplane") }}
  args: [spire-init, /run/spire]
  terminationMessagePolicy: FallbackToLogsOnError
  {{- include "isthmus.containerSettings" (dict "root" . "values" .Values.spire) | nindent 2 }}
  volumeMounts:
  - {name: spire, mountPath: /run/spire}
- name: spire
  image: {{ .Values.spire.image | quote }}
  restartPolicy: Always
  args: [-config, /etc/spire/server/server.conf]
  startupProbe:
    httpGet: {path: /ready, port: 15019}
    periodSeconds: 1
    timeoutSeconds: 3
    failureThreshold: 120
  livenessProbe:
    httpGet: {path: /live, port: 15019}
    periodSeconds: 10
    timeoutSeconds: 5
  terminationMessagePolicy: FallbackToLogsOnError
  {{- include "isthmus.containerSettings" (dict "root" . "values" .Values.spire "otherImage" true) | nindent 2 }}
  volumeMounts:
  - {name: spire, mountPath: /run/spire}
  - {name: spire-config, mountPath: /etc/spire/server, readOnly: true}
{{- end }}
