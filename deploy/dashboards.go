// Package deploy has what other programs are given to watch a mesh: dashboards for Grafana, alerts for Prometheus.
//
//	dashboards.go  what people see, from which grafana/*.json is made: go test -tags integration ./deploy -run '^TestDashboards$' -update
//	panel.go       how Grafana is told so
//	tools.go       what each program is to be told, which isthmus observe prints
//	alerts         rules for Prometheus, written by hand; docs/reference/alerts.md says what each means
package deploy

import "fmt"

// day in seconds, as Prometheus counts time.
const day = 24 * 60 * 60

// Variables that narrow a dashboard down to one service.
var (
	namespace = Variable{"namespace", "Namespace", `label_values(istio_requests_total{cluster=~"$cluster"}, destination_service_namespace)`}
	service   = Variable{"service", "Service", `label_values(istio_requests_total{cluster=~"$cluster",destination_service_namespace="$namespace"}, destination_service_name)`}
)

// Dashboards are all there are. Their panels are about the clusters that are chosen first, by what these say themselves.
var Dashboards = []Dashboard{
	{
		Name: "mesh", Title: "Isthmus: mesh", Clusters: "istio_requests_total",
		About: "Request rate, error rate, latency and request loss across all clusters.",
		Panels: []Panel{
			{Kind: Number, Title: "Request rate", Unit: "reqps", About: "HTTP and gRPC requests per second served by the selected clusters.",
				Queries: []Query{{`sum(rate(istio_requests_total{reporter="destination",cluster=~"$cluster"}[$__rate_interval]))`, ""}}},
			{Kind: Number, Title: "Error rate", Unit: "percentunit", Warn: 0.01, Bad: 0.05, About: "Share of requests from the selected clusters that got no response, a 5xx or a gRPC server error.",
				Queries: []Query{{failed("", `reporter="source",cluster=~"$cluster"`), ""}}},
			{Kind: Number, Title: "p95 latency", Unit: "ms", About: "Measured at the server sidecar, so network time from the client is excluded.",
				Queries: []Query{{quantile(0.95, "", `reporter="destination",cluster=~"$cluster"`), ""}}},
			{Kind: Number, Title: "Request loss", Unit: "percentunit", Warn: 0.001, Bad: 0.01, About: "Share of attempts, including retries, that no server sidecar received. Averaged over 5 minutes because clients and servers report at different times.",
				Queries: []Query{{lost(""), ""}}},
			{Title: "Request rate by cluster", Unit: "reqps", About: "Requests per second served by each cluster.",
				Queries: []Query{{`sum by (cluster) (rate(istio_requests_total{reporter="destination",cluster=~"$cluster"}[$__rate_interval]))`, "{{cluster}}"}}},
			{Title: "p95 latency by cluster", Unit: "ms", About: "Measured at the server sidecar.",
				Queries: []Query{{quantile(0.95, "cluster", `reporter="destination",cluster=~"$cluster"`), "{{cluster}}"}}},
			{Title: "Top 10 services by error rate", Unit: "percentunit", Warn: 0.01, Bad: 0.05, About: "Share of requests from the selected clusters that failed, by destination service.",
				Queries: []Query{{"topk(10, " + failed("destination_service_namespace, destination_service_name", `reporter="source",cluster=~"$cluster"`) + " > 0)",
					"{{destination_service_namespace}}/{{destination_service_name}}"}}},
			{Title: "Request loss between clusters", Unit: "percentunit", Warn: 0.001, Bad: 0.01, About: "Share of attempts that no server sidecar received. Causes include network failures, gateway failures and crashed servers.",
				Queries: []Query{{lost("source_cluster, destination_cluster"), "{{source_cluster}} → {{destination_cluster}}"}}},
		},
	},
	{
		Name: "service", Title: "Isthmus: service", Clusters: "istio_requests_total", Variables: []Variable{namespace, service},
		About: "Request rate, error rate, latency, clients and endpoints of one service across clusters.",
		Panels: []Panel{
			{Title: "Request rate by cluster", Unit: "reqps", About: "Requests per second served by each cluster.",
				Queries: []Query{{`sum by (cluster) (rate(istio_requests_total{reporter="destination",` + chosen + `}[$__rate_interval]))`, "{{cluster}}"}}},
			{Title: "Error rate by cluster", Unit: "percentunit", Warn: 0.01, Bad: 0.05, About: "Share of requests that failed, by destination cluster. \"unknown\" means that the request reached no endpoint.",
				Queries: []Query{{failed("destination_cluster", `reporter="source",`+chosen), "{{destination_cluster}}"}}},
			{Title: "Latency", Unit: "ms", About: "p50, p95 and p99 latency, measured at the server sidecar.",
				Queries: []Query{
					{quantile(0.5, "", `reporter="destination",`+chosen), "p50"}, {quantile(0.95, "", `reporter="destination",`+chosen), "p95"}, {quantile(0.99, "", `reporter="destination",`+chosen), "p99"},
				}},
			{Title: "Request rate by version", Unit: "reqps", About: "Requests per second from the selected clusters, by destination version and cluster. Use it to follow a canary rollout.",
				Queries: []Query{{`sum by (destination_cluster, destination_version) (rate(istio_requests_total{reporter="source",` + chosen + `}[$__rate_interval]))`, "{{destination_version}} in {{destination_cluster}}"}}},
			{Title: "Top 10 clients", Unit: "reqps", About: "Source workloads by request rate. Metrics imported from another cluster identify only the source cluster, not the workload.",
				Queries: []Query{{`topk(10, sum by (source_cluster, source_workload) (rate(istio_requests_total{reporter="destination",` + chosen + `}[$__rate_interval])))`, "{{source_workload}} in {{source_cluster}}"}}},
			{Title: "Attempts per request", Unit: "none", Warn: 1.1, Bad: 1.5, About: "1 means no retries. Higher values mean that requests were retried.",
				Queries: []Query{{`sum(rate(isthmus_request_attempts_total{` + chosen + `}[$__rate_interval])) / sum(rate(istio_requests_total{reporter="source",` + chosen + `}[$__rate_interval]))`, "attempts"}}},
			{Title: "Endpoints", Unit: "none", About: "Ready and unready endpoints in each cluster.",
				Queries: []Query{{`sum by (cluster, state) (isthmus_service_endpoints{cluster=~"$cluster",namespace="$namespace",service="$service"})`, "{{state}} in {{cluster}}"}}},
			{Title: "TCP connections", Unit: "cps", About: "Connections opened per second, for services that use neither HTTP nor gRPC.",
				Queries: []Query{{`sum by (cluster) (rate(istio_tcp_connections_opened_total{reporter="destination",` + chosen + `}[$__rate_interval]))`, "{{cluster}}"}}},
		},
	},
	{
		Name: "federation", Title: "Isthmus: federation", Clusters: "isthmus_build_info",
		About: "Connectivity and clock skew between member clusters, and root CA status. Each series is one cluster's view of another.",
		Panels: []Panel{
			{Kind: Number, Title: "Unreachable members", Unit: "none", Warn: 1, Bad: 1, About: "Members that at least one selected cluster cannot reach.",
				Queries: []Query{{`sum(1 - min by (member) (isthmus_federation_member_up{cluster=~"$cluster"}))`, ""}}},
			{Kind: Number, Title: "Maximum clock skew", Unit: "s", Warn: 5, Bad: 300, About: "Largest clock offset between two clusters. Above 5 minutes, newly issued certificates are rejected.",
				Queries: []Query{{`max(abs(isthmus_federation_clock_offset_seconds{cluster=~"$cluster"}))`, ""}}},
			{Kind: Number, Title: "Root CA expires in", Unit: "s", Warn: 365 * day, Bad: 90 * day, About: "Time until the first root CA expires. Replace it with isthmus trust rotate.",
				Queries: []Query{{`min(isthmus_trust_root_expiry_timestamp_seconds{cluster=~"$cluster"}) - time()`, ""}}},
			{Kind: Word, Title: "Root CA rotation", About: "Current phase of the root CA rotation.",
				Queries: []Query{{`max by (phase) (isthmus_trust_rotation_phase{cluster=~"$cluster"} == 1)`, "{{phase}}"}}},
			{Kind: Timeline, Title: "Member reachability", About: "Red means that the member is unreachable. Requests fail over to other clusters that run the service.",
				Queries: []Query{{`isthmus_federation_member_up{cluster=~"$cluster"}`, "{{cluster}} → {{member}}"}}},
			{Title: "Service catalogue age", Unit: "s", Warn: 60, Bad: 600, About: "Time since a member last confirmed its list of exported services, normally about a second. A stale list stays in use. Shows the 10 oldest.",
				Queries: []Query{{`topk(10, time() - isthmus_federation_catalogue_received_timestamp_seconds{cluster=~"$cluster"})`, "{{member}} as seen by {{cluster}}"}}},
			{Title: "Round-trip time", Unit: "s", About: "Measured between control planes, through the east-west gateways.",
				Queries: []Query{{`isthmus_federation_round_trip_seconds{cluster=~"$cluster"}`, "{{cluster}} → {{member}}"}}},
			{Title: "Clock offset", Unit: "s", About: "Positive values mean that the other cluster's clock is ahead.",
				Queries: []Query{{`isthmus_federation_clock_offset_seconds{cluster=~"$cluster"}`, "{{cluster}} → {{member}}"}}},
		},
	},
	{
		Name: "controlplane", Title: "Isthmus: control plane", Clusters: "isthmus_build_info",
		About: "Proxy sync status, xDS activity, configuration errors and certificate expiry.",
		Panels: []Panel{
			{Kind: Number, Title: "Proxies out of sync", Unit: "none", Warn: 1, Bad: 10, About: "Connected proxies that have not acknowledged their latest configuration. A brief rise after a change is normal.",
				Queries: []Query{{`sum(isthmus_xds_behind{cluster=~"$cluster"})`, ""}}},
			{Kind: Number, Title: "Services with no ready endpoints", Unit: "none", Warn: 1, Bad: 1, About: "Services that have endpoints, none of which is ready.",
				Queries: []Query{{`sum((isthmus_service_endpoints{state="ready",cluster=~"$cluster"} == bool 0) * ignoring (state) (isthmus_service_endpoints{state="unready",cluster=~"$cluster"} > bool 0))`, ""}}},
			{Kind: Number, Title: "Configuration errors", Unit: "none", Warn: 1, Bad: 1, About: "Number of error-level findings. List them with isthmus analyze.",
				Queries: []Query{{`sum(isthmus_findings{level="error",cluster=~"$cluster"})`, ""}}},
			{Kind: Word, Title: "Version", About: "Control plane version.",
				Queries: []Query{{`max by (version) (isthmus_build_info{cluster=~"$cluster"})`, "{{version}}"}}},
			{Title: "Connected proxies", Unit: "none", About: "Proxies with an open xDS stream, by kind and cluster.",
				Queries: []Query{{`sum by (cluster, kind) (isthmus_xds_clients{cluster=~"$cluster"})`, "{{kind}} in {{cluster}}"}}},
			{Title: "xDS pushes", Unit: "ops", About: "Configuration updates sent to proxies per second, by xDS resource type.",
				Queries: []Query{{`sum by (cluster, type) (rate(isthmus_xds_pushes_total{cluster=~"$cluster"}[$__rate_interval]))`, "{{type}} in {{cluster}}"}}},
			{Title: "xDS rejections (NACKs)", Unit: "none", About: "Configuration updates that Envoy rejected in the last 5 minutes. Envoy keeps its previous configuration.",
				Queries: []Query{{`sum by (cluster, type) (increase(isthmus_xds_nacks_total{cluster=~"$cluster"}[5m]))`, "{{type}} in {{cluster}}"}}},
			{Title: "Time to certificate expiry", Unit: "s", About: "The cluster's intermediate CA (valid for 90 days, renewed daily) and the proxy certificate that expires first (renewed every few hours).",
				Queries: []Query{
					{`isthmus_trust_intermediate_expiry_timestamp_seconds{cluster=~"$cluster"} - time()`, "intermediate CA in {{cluster}}"},
					{`isthmus_trust_leaf_expiry_timestamp_seconds{cluster=~"$cluster"} - time()`, "proxy certificate in {{cluster}}"},
				}},
		},
	},
}

// chosen selects the calls of the service that was chosen.
const chosen = `cluster=~"$cluster",destination_service_namespace="$namespace",destination_service_name="$service"`

// failed is the share of requests that failed, by some labels; 0 where there were some and none did.
func failed(by, where string) string {
	all := fmt.Sprintf(`sum by (%s) (rate(istio_requests_total{%s}[$__rate_interval]))`, by, where)
	bad := fmt.Sprintf(`sum by (%s) (rate(istio_requests_total{%s,response_code=~"0|5.."}[$__rate_interval]) or rate(istio_requests_total{%[2]s,grpc_response_status=~"2|4|12|13|14|15"}[$__rate_interval]))`, by, where)
	return fmt.Sprintf("(%s or 0 * %s) / %[2]s", bad, all)
}

// quantile is the time within which a share q of the requests was answered, by some labels.
func quantile(q float64, by, where string) string {
	if by != "" {
		by = ", " + by
	}
	return fmt.Sprintf(`histogram_quantile(%g, sum by (le%s) (rate(istio_request_duration_milliseconds_bucket{%s}[$__rate_interval])))`, q, by, where)
}

// lost is the share of attempts that no server has seen, by some labels.
func lost(by string) string {
	return fmt.Sprintf(`clamp_min(1 - sum by (%s) (rate(istio_requests_total{reporter="destination",source_cluster=~"$cluster"}[5m])) / sum by (%[1]s) (rate(isthmus_request_attempts_total{cluster=~"$cluster",destination_cluster!="unknown"}[5m])), 0)`, by)
}
