package bootstrap

import (
	"slices"

	metricsv3 "github.com/envoyproxy/go-control-plane/envoy/config/metrics/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Most of Envoy's memory at many clusters is statistics: 55 kB a cluster with all of them, 22 kB with none (measured).
// Kept is what proxy status, the tests and an operator's first look need; a pattern is matched once, when a statistic is
// made. Names of clusters, mesh.AnyStat, have no dots.
var (
	everyProxy = []string{
		`server\.(live|state|uptime|memory_allocated|concurrency|days_until_first_cert_expiring)`,
		`cluster_manager\.(active|warming)_clusters`,
		`(cluster_manager\.cds|listener_manager\.lds)\.update_(attempt|success|rejected)`,
		`listener_manager\.(total_listeners_(active|warming|draining)|listener_create_failure)`,
		`control_plane\.connected_state`,
		`listener\..*\.(downstream_cx_(total|active|overflow|transport_socket_connect_timeout)|no_filter_chain_match)`,
		`listener\..*\.downstream_(global_cx_overflow|pre_cx_(active|timeout))`,
		`listener\..*\.ssl\.(handshake|connection_error|fail_verify_[a-z_]+)`,
		`tcp\..*\.downstream_cx_(total|no_route|[rt]x_bytes_total)`,
		`overload\.(refresh_|envoy\.(resource_monitors\.|overload_actions\.stop_)).*`, // shrink_heap is no sign of overload
	}
	// callers are those that call services themselves: sidecars and ingress gateways.
	callers = []string{
		`cluster\.` + mesh.AnyStat + `\.upstream_rq_(total|completed|active|time|timeout|[1-5]xx)`,
		`cluster\.` + mesh.AnyStat + `\.upstream_rq_(retry|retry_success|retry_overflow|per_try_timeout|pending_overflow)`,
		`cluster\.` + mesh.AnyStat + `\.upstream_rq_([rt]x_reset|pending_failure_eject|pending_active)`,
		`cluster\.` + mesh.AnyStat + `\.upstream_cx_(total|active|connect_fail|connect_timeout|overflow)`,
		`cluster\.` + mesh.AnyStat + `\.upstream_cx_([rt]x_bytes_total|destroy_remote_with_active_rq)`,
		`cluster\.` + mesh.AnyStat + `\.http2\.keepalive_timeout`,
		`cluster\.` + mesh.AnyStat + `\.membership_(total|healthy|change)`,
		`cluster\.` + mesh.AnyStat + `\.outlier_detection\.ejections_(active|enforced_total)`,
		`cluster\.` + mesh.AnyStat + `\.ssl\.(handshake|connection_error|fail_verify_[a-z_]+)`,
		// A shutdown waits for these. The admin listener and Envoy's own gRPC streams are left out.
		`http\.(inbound_|outbound_|ingress_|InboundPassthrough)[^.]*\.downstream_(rq_active|cx_(active|tx_bytes_buffered))`,
		`.*\.rbac\.(allowed|denied)`,
		`.*\.rbac\.istio_dry_run_(allow|deny)_\.?shadow_(allowed|denied)`,
		`vhost\..*\.route\.[^.]+\.upstream_rq_(total|completed|retry|time|timeout|[1-5]xx)`, // where a rule asks by statPrefix
	}
	sidecarOnly = []string{
		`http\.` + mesh.InboundStat + `\.downstream_rq_(total|active|completed|time|[1-5]xx)`,
		`http\.` + mesh.InboundStat + `\.downstream_cx_(total|active)`,
	}
	ingressOnly = []string{
		`http\.` + mesh.IngressStat + `\.downstream_(rq_(total|active|completed|time|[1-5]xx)|cx_(total|active))`,
	}
	// A gateway has one cluster a slot of every exported service, 10,000 in a large cluster: they count nothing. The
	// clusters it has besides are named.
	gatewayOnly = []string{
		`cluster\.(federation|agent)\.upstream_cx_(total|active|connect_fail)`,
	}
	// An edge proxy has a cluster and a listener for each imported port. Those clusters count nothing, and those listeners share
	// the prefix mesh.OutboundListeners.
	edgeOnly = []string{
		`cluster\.(agent|gateway_[^.]+|` + mesh.InboundStat + `)\.upstream_cx_(total|active|connect_fail|connect_timeout)`,
		`http\.` + mesh.InboundStat + `\.downstream_(rq_(total|active|completed|[1-5]xx)|cx_(total|active|tx_bytes_buffered))`,
		`(http\.)?` + mesh.InboundStat + `\.rbac\.(allowed|denied)`,
	}
)

// stats keeps the statistics of the role and makes no others.
func stats(kind mesh.ProxyKind) *metricsv3.StatsConfig {
	patterns := append([]string(nil), everyProxy...)
	switch kind {
	case mesh.Sidecar:
		patterns = slices.Concat(patterns, callers, sidecarOnly)
	case mesh.Ingress:
		patterns = slices.Concat(patterns, callers, ingressOnly)
	case mesh.Edge:
		patterns = append(patterns, edgeOnly...)
	default:
		patterns = append(patterns, gatewayOnly...)
	}
	list := &matcherv3.ListStringMatcher{Patterns: []*matcherv3.StringMatcher{{MatchPattern: &matcherv3.StringMatcher_Prefix{Prefix: traffic.Scopes}}}}
	for _, p := range patterns {
		list.Patterns = append(list.Patterns, &matcherv3.StringMatcher{
			MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: p}},
		})
	}
	return &metricsv3.StatsConfig{StatsMatcher: &metricsv3.StatsMatcher{
		StatsMatcher: &metricsv3.StatsMatcher_InclusionList{InclusionList: list},
	}}
}
