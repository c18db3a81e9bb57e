package translate

import (
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	celv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/filters/cel/v3"
	statsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stats/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Denials have access loggers of their own, so that allowed calls format no further tag. The agent decodes the tags, see
// package proxy/telemetry/metrics.

// mostDenials limits the tag combinations of denials. They have their own limit, because unauthenticated clients can vary them.
const mostDenials = 1000

// exportVerdict is for connection managers that check the export's clusters.
var exportVerdict = tag(denial.TagExport, "%DYNAMIC_METADATA("+rbacFilter+":enforced_engine_result)%")

// deniedAtGateway counts the requests that an ingress or egress gateway denies.
var deniedAtGateway = atCaller(askedFor(mesh.HTTP, ofRule)).deniedRequests()

// gatewayPolicyLogs are its logs of AUDIT and dry-run policies.
var gatewayPolicyLogs = requestPolicyLogs(atCaller(askedFor(mesh.HTTP, ofRule)))

// deniedRequests counts the requests that the proxy itself denies.
func (s side) deniedRequests(more ...*statsv3.Config_Tag) *accesslogv3.AccessLog {
	// Envoy derives a gRPC status from the HTTP status, so one filter finds 401 and 403 in both protocols.
	status := &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_GrpcStatusFilter{
		GrpcStatusFilter: &accesslogv3.GrpcStatusFilter{Statuses: []accesslogv3.GrpcStatusFilter_Status{
			accesslogv3.GrpcStatusFilter_PERMISSION_DENIED, accesslogv3.GrpcStatusFilter_UNAUTHENTICATED,
		}},
	}}
	flags := &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_ResponseFlagFilter{
		ResponseFlagFilter: &accesslogv3.ResponseFlagFilter{Flags: []string{"RL", "RLSE", "UAEX"}},
	}}
	suspect := &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_OrFilter{
		OrFilter: &accesslogv3.OrFilter{Filters: []*accesslogv3.AccessLogFilter{flags, status}},
	}}
	tags := s.and(tag(traffic.TagGRPC, "%GRPC_STATUS_NUMBER%"), tag(denial.TagDetails, "%RESPONSE_CODE_DETAILS%"))
	// The expression costs more than the other filters, so it comes last.
	return denialLog(s.scope, both(suspect, celFilter("response.code_details != 'via_upstream'")), append(tags, more...))
}

// deniedConnections is the access log of an inbound listener. It counts the connections that fail their handshake, that RBAC
// closes, or that get a chain without filters.
func deniedConnections(tags ...*statsv3.Config_Tag) []*accesslogv3.AccessLog {
	const denied = "connection.transport_failure_reason != '' || connection.termination_details != '' || " +
		"xds.filter_chain_name == '" + closedChain + "' || xds.filter_chain_name.contains('|tcp|clear') && !has(upstream.address)"
	return []*accesslogv3.AccessLog{denialLog(traffic.DestinationScope, celFilter(denied), append(tags,
		tag(denial.TagDetails, "%CONNECTION_TERMINATION_DETAILS%"), tag(denial.TagTLS, "%DOWNSTREAM_TRANSPORT_FAILURE_REASON%"),
		tag(denial.TagClose, "%DOWNSTREAM_LOCAL_CLOSE_REASON%"),
	))}
}

// The access logs of a sidecar's inbound listener, of its internal listeners, and of an edge proxy's listener.
var (
	deniedPort, deniedPeer = tag(denial.TagPort, "%DOWNSTREAM_LOCAL_PORT%"), tag(traffic.TagPrincipal, "%DOWNSTREAM_PEER_URI_SAN%")

	deniedAtSidecar = deniedConnections(deniedPort, deniedPeer, tag(denial.TagChain, ofChain))
	deniedInside    = deniedConnections(deniedPort, tag(traffic.TagPrincipal, "%FILTER_STATE("+peerKey+":PLAIN)%"))
	deniedAtEdge    = deniedConnections(tag(traffic.TagService, askedFor(mesh.TCP, ofHandshake)), deniedPeer, tag(denial.TagChain, ofChain))
)

func denialLog(scope string, filter *accesslogv3.AccessLogFilter, tags []*statsv3.Config_Tag) *accesslogv3.AccessLog {
	config := &statsv3.Config{
		Counters:   []*statsv3.Config_Counter{one(denial.Measure, tags)},
		StatsScope: &typev3.Scope{Prefix: scope, SharingName: scope + "." + denial.Measure, MaxCounters: u32(mostDenials), EnableEviction: true},
	}
	return &accesslogv3.AccessLog{
		Name: "isthmus.denials", Filter: filter, ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: pack(config)},
	}
}

func celFilter(expression string) *accesslogv3.AccessLogFilter {
	return &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_ExtensionFilter{
		ExtensionFilter: &accesslogv3.ExtensionFilter{
			Name:       "envoy.access_loggers.extension_filters.cel",
			ConfigType: &accesslogv3.ExtensionFilter_TypedConfig{TypedConfig: pack(&celv3.ExpressionFilter{Expression: expression})},
		},
	}}
}
