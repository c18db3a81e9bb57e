# Prometheus alerting rules for Isthmus. Load them with rule_files: [isthmus.yaml].
# Critical alerts affect clients now or soon; warnings can wait for working hours. The runbook annotation names the section to read.
groups:

- name: isthmus-calls
  rules:
  # Client-side error rate: no response, a 5xx, or a gRPC server error.
  - record: service:isthmus_failed:ratio_rate5m
    expr: |
      sum by (destination_service_namespace, destination_service_name) (
          rate(istio_requests_total{reporter="source",response_code=~"0|5.."}[5m])
        or
          rate(istio_requests_total{reporter="source",grpc_response_status=~"2|4|12|13|14|15"}[5m])
      )
      / sum by (destination_service_namespace, destination_service_name) (rate(istio_requests_total{reporter="source"}[5m]))
  - record: service:isthmus_failed:ratio_rate1h
    expr: |
      sum by (destination_service_namespace, destination_service_name) (
          rate(istio_requests_total{reporter="source",response_code=~"0|5.."}[1h])
        or
          rate(istio_requests_total{reporter="source",grpc_response_status=~"2|4|12|13|14|15"}[1h])
      )
      / sum by (destination_service_namespace, destination_service_name) (rate(istio_requests_total{reporter="source"}[1h]))

  # The 1-hour window ignores short spikes; the 5-minute window resolves the alert soon after recovery.
  - alert: IsthmusCallsFail
    expr: service:isthmus_failed:ratio_rate5m > 0.05 and service:isthmus_failed:ratio_rate1h > 0.05
    labels: {severity: critical}
    annotations:
      summary: "{{ $value | humanizePercentage }} of requests to {{ $labels.destination_service_namespace }}/{{ $labels.destination_service_name }} are failing"
      description: "The error rate is above 5% over both the last hour and the last 5 minutes."
      runbook: docs/reference/alerts.md#isthmuscallsfail

  # TCP connections that reached no server. Destinations that the mesh does not know are no service.
  - record: client:isthmus_connect_failed:ratio_rate2m
    expr: |
      sum by (source_cluster, source_workload_namespace, source_workload, destination_service, destination_service_namespace, destination_service_name) (
        rate(istio_tcp_connections_closed_total{reporter="source",response_flags=~".*(NR|NC|UH|UO|URX).*",destination_service_name!~"PassthroughCluster|BlackHoleCluster|unknown"}[2m])
      )
      / sum by (source_cluster, source_workload_namespace, source_workload, destination_service, destination_service_namespace, destination_service_name) (
        rate(istio_tcp_connections_closed_total{reporter="source"}[2m])
      )

  # During a rollout, clients redial one member of a replica set while their sessions with the others carry data.
  - alert: IsthmusConnectionsFail
    expr: |
      max by (destination_service_namespace, destination_service_name) (
        client:isthmus_connect_failed:ratio_rate2m > 0.05
        unless on (source_cluster, source_workload_namespace, source_workload, destination_service, destination_service_namespace, destination_service_name)
          rate(istio_tcp_sent_bytes_total{reporter="source"}[2m]) > 0
      )
    for: 3m
    labels: {severity: critical}
    annotations:
      summary: "{{ $value | humanizePercentage }} of a client's TCP connections to {{ $labels.destination_service_namespace }}/{{ $labels.destination_service_name }} are failing"
      description: "The connections reach no server, and the client receives no data from the service."
      runbook: docs/reference/alerts.md#isthmusconnectionsfail

  - alert: IsthmusConnectionsDegraded
    expr: max by (destination_service_namespace, destination_service_name) (client:isthmus_connect_failed:ratio_rate2m) > 0.05
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "TCP connections to {{ $labels.destination_service_namespace }}/{{ $labels.destination_service_name }} have been failing for 15 minutes"
      description: "More than 5% of a client's connections reach no server. Its other sessions may still work."
      runbook: docs/reference/alerts.md#isthmusconnectionsdegraded

  # Denials are not errors, so IsthmusCallsFail ignores them. The alert also fires if no call is served at all.
  - alert: IsthmusCallsDenied
    expr: |
      sum by (destination_service_namespace, destination_service_name, source_cluster, source_principal, reason, policy) (rate(isthmus_denied_total[5m])) > 0
      unless on (destination_service_namespace, destination_service_name)
        sum by (destination_service_namespace, destination_service_name) (rate(isthmus_denied_total[5m]))
        <= 0.05 * sum by (destination_service_namespace, destination_service_name) (
            rate(istio_requests_total{reporter="destination"}[5m])
          or
            rate(istio_tcp_connections_closed_total{reporter="destination"}[5m])
        )
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.destination_service_namespace }}/{{ $labels.destination_service_name }} denies calls from {{ $labels.source_principal }} (reason {{ $labels.reason }}, policy {{ $labels.policy }})"
      description: "The mesh denies more than 5% of the calls to this service."
      runbook: docs/reference/alerts.md#isthmuscallsdenied

  # A cluster that reports no metrics has no series, so missing data does not count as loss.
  - alert: IsthmusCallsLost
    expr: |
      1 - sum by (source_cluster, destination_cluster) (increase(istio_requests_total{reporter="destination"}[5m]))
      / sum by (source_cluster, destination_cluster) (increase(isthmus_request_attempts_total[5m]))
      > 0.01
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value | humanizePercentage }} of request attempts from {{ $labels.source_cluster }} to {{ $labels.destination_cluster }} are lost"
      description: "More than 1% of attempts reach no server sidecar. Retries may hide the loss from clients."
      runbook: docs/reference/alerts.md#isthmuscallslost

  - alert: IsthmusNoEndpoint
    expr: isthmus_service_endpoints{state="ready"} == 0 and ignoring (state) isthmus_service_endpoints{state="unready"} > 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "Service {{ $labels.namespace }}/{{ $labels.service }} has no ready endpoints in cluster {{ $labels.cluster }}"
      description: "Requests fail unless they can fail over to another cluster that exports the service."
      runbook: docs/reference/alerts.md#isthmusnoendpoint

- name: isthmus-control-plane
  rules:
  # Only a leader has this metric. The first term finds one missing cluster among several, for six hours.
  # The second needs no history, and is silent where Isthmus is not installed.
  - alert: IsthmusControlPlaneDown
    expr: |
      (max by (cluster) (max_over_time(isthmus_build_info{cluster!=""}[6h])) unless max by (cluster) (isthmus_build_info))
      or on () (absent(isthmus_build_info) and on () isthmus_agent_connected)
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "No control plane leader reports metrics{{ with $labels.cluster }} for cluster {{ . }}{{ end }}"
      description: "Pods with sidecars cannot start, and proxies get no new endpoints, configuration or certificates."
      runbook: docs/reference/alerts.md#isthmuscontrolplanedown

  # One proxy must stay disconnected: in a rollout, different ones are for a moment each.
  - alert: IsthmusProxiesDisconnected
    expr: count by (cluster) (max_over_time(isthmus_agent_connected[2m]) == 0 and isthmus_agent_connected and isthmus_agent_connected offset 2m)
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ $value }} proxies are disconnected from the control plane"
      description: "They get no new endpoints, configuration or certificates."
      runbook: docs/reference/alerts.md#isthmusproxiesdisconnected

- name: isthmus-federation
  rules:
  - alert: IsthmusMemberDown
    expr: count by (member) (isthmus_federation_member_up == 0)
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "Cluster {{ $labels.member }} is unreachable from {{ $value }} of the other clusters"
      description: "Requests to its services fail unless another cluster also runs them."
      runbook: docs/reference/alerts.md#isthmusmemberdown

  # Members confirm their catalogue every second. IsthmusMemberDown covers members that are down.
  - alert: IsthmusCatalogueStale
    expr: |
      time() - isthmus_federation_catalogue_received_timestamp_seconds > 60
      and on (cluster, member) isthmus_federation_member_up == 1
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: "Cluster {{ $labels.cluster }} has received no service catalogue update from {{ $labels.member }} for {{ $value | humanizeDuration }}"
      description: "The last known list of exported services stays in use, so requests may go to endpoints that no longer exist."
      runbook: docs/reference/alerts.md#isthmuscataloguestale

  # Above 5 seconds, log and trace timestamps do not line up. Above 5 minutes, new certificates are rejected.
  - alert: IsthmusClocksApart
    expr: abs(isthmus_federation_clock_offset_seconds) > 5
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Clock skew between clusters {{ $labels.cluster }} and {{ $labels.member }} is {{ $value | humanizeDuration }}"
      description: "Log and trace timestamps do not line up. Above 5 minutes, newly issued certificates are rejected."
      runbook: docs/reference/alerts.md#isthmusclocksapart

- name: isthmus-trust
  rules:
  # Fires a year ahead. Rotate before 90 days remain, the lifetime of an intermediate CA.
  - alert: IsthmusRootExpires
    expr: min by (root_id) (isthmus_trust_root_expiry_timestamp_seconds) - time() < 365 * 86400
    labels: {severity: warning}
    annotations:
      summary: "Root CA {{ $labels.root_id }} expires in {{ $value | humanizeDuration }}"
      description: "Rotate the root CA with isthmus trust rotate on the authority cluster."
      runbook: docs/reference/alerts.md#isthmusrootexpires

  # The control plane computes the time, because an automatic issuer may grant only days.
  - alert: IsthmusCorporateCertificateExpires
    expr: time() - min(isthmus_trust_corporate_renewal_timestamp_seconds) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The root CA's certificate from the corporate CA is missing or needs renewal"
      description: "Without it, clients that trust only the corporate root reject workloads. Run isthmus check on the authority cluster."
      runbook: docs/reference/alerts.md#isthmuscorporatecertificateexpires

  # An intermediate CA is valid for 90 days and is renewed daily.
  - alert: IsthmusIntermediateExpires
    expr: isthmus_trust_intermediate_expiry_timestamp_seconds - time() < 30 * 86400
    labels: {severity: warning}
    annotations:
      summary: "The intermediate CA of cluster {{ $labels.cluster }} expires in {{ $value | humanizeDuration }}"
      description: "Automatic renewal has failed. Check that the cluster can reach the authority cluster."
      runbook: docs/reference/alerts.md#isthmusintermediateexpires

  # An intermediate CA is renewed daily. Releases that renew it monthly do not have this metric.
  - alert: IsthmusIntermediateNotRenewed
    expr: time() - isthmus_trust_intermediate_issued_timestamp_seconds > 3 * 86400
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "The intermediate CA of cluster {{ $labels.cluster }} has not been renewed for {{ $value | humanizeDuration }}"
      description: "The authority cluster is down or unreachable. Every certificate in the cluster expires 90 days after the last renewal."
      runbook: docs/reference/alerts.md#isthmusintermediatenotrenewed

  # A proxy certificate is valid for 12 hours and is renewed after about 6.
  - alert: IsthmusLeafExpires
    expr: isthmus_trust_leaf_expiry_timestamp_seconds - time() < 2 * 3600
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "A proxy certificate in cluster {{ $labels.cluster }} expires in {{ $value | humanizeDuration }}"
      description: "Automatic renewal has failed. The proxy's mTLS handshakes will fail when the certificate expires."
      runbook: docs/reference/alerts.md#isthmusleafexpires

  - alert: IsthmusRotationStuck
    expr: time() - min(isthmus_trust_rotation_started_timestamp_seconds) > 3600
    labels: {severity: warning}
    annotations:
      summary: "Root CA rotation has been running for {{ $value | humanizeDuration }}"
      description: "The rotation is paused or is waiting for a cluster or proxy. Run isthmus trust status on the authority cluster."
      runbook: docs/reference/alerts.md#isthmusrotationstuck

  # Every cluster with a schedule reports the due time, so this also fires if the authority cluster is down or has no schedule.
  - alert: IsthmusRotationOverdue
    expr: time() - min(isthmus_trust_rotation_due_timestamp_seconds) > 3600
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The scheduled root CA rotation is overdue by {{ $value | humanizeDuration }}"
      description: "The rotation could not start, is waiting, or was rolled back. Run isthmus check on the authority cluster."
      runbook: docs/reference/alerts.md#isthmusrotationoverdue

  - alert: IsthmusRecoveryFileOutdated
    expr: isthmus_trust_recovery_unsaved > 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "The saved recovery file may not restore the authority cluster {{ $labels.cluster }}"
      description: "Run isthmus check there, and save a new file with isthmus trust authority backup."
      runbook: docs/reference/alerts.md#isthmusrecoveryfileoutdated

  - alert: IsthmusRootKeyUnavailable
    expr: isthmus_limit_status{limit="root-key-store"} > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The authority cluster {{ $labels.cluster }} cannot sign with the root CA key"
      description: "Joins, evictions, intermediate CA renewals and rotations wait. Check Vault or the signer command."
      runbook: docs/reference/alerts.md#isthmusrootkeyunavailable

- name: isthmus-limits
  rules:
  # Generated from the list of limits: go test -tags integration ./deploy -run Limits -update
  - alert: IsthmusLimitNear
    expr: isthmus_limit_status{limit!~"root-ca|intermediate-ca|corporate-chain|root-key-store|proxy-certificate"} == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The limit {{ $labels.limit }} needs attention in cluster {{ $labels.cluster }}"
      description: "Something expires soon or is nearly full. isthmus check names the object and the fix."
      runbook: docs/reference/alerts.md#isthmuslimitnear

  - alert: IsthmusLimitReached
    expr: isthmus_limit_status{limit!~"root-ca|intermediate-ca|corporate-chain|root-key-store|proxy-certificate"} == 2
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "The limit {{ $labels.limit }} is reached in cluster {{ $labels.cluster }}"
      description: "Something has expired or is full. isthmus check names the object and the fix."
      runbook: docs/reference/alerts.md#isthmuslimitreached
  # End of generated rules

- name: isthmus-configuration
  rules:
  - alert: IsthmusConfigurationRefused
    expr: sum by (cluster, type) (increase(isthmus_xds_nacks_total[10m])) > 0
    labels: {severity: warning}
    annotations:
      summary: "A proxy in cluster {{ $labels.cluster }} rejected an xDS update ({{ $labels.type }})"
      description: "Envoy keeps its previous configuration, so recent changes have no effect on that proxy."
      runbook: docs/reference/alerts.md#isthmusconfigurationrefused

  - alert: IsthmusProxiesBehind
    expr: isthmus_xds_behind > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "Cluster {{ $labels.cluster }} has proxies out of sync ({{ $value }})"
      description: "For 5 minutes, at least one connected proxy has not acknowledged its latest configuration."
      runbook: docs/reference/alerts.md#isthmusproxiesbehind

  - alert: IsthmusKubernetesWritesFailing
    expr: isthmus_reconcile_failing_objects > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Controller {{ $labels.controller }} in cluster {{ $labels.cluster }} cannot write {{ $value }} Kubernetes objects"
      description: "isthmus check names the objects and the error, under kubernetes-writes."
      runbook: docs/reference/alerts.md#isthmuskuberneteswritesfailing
