package suspect

import (
	"time"

	accesslogconfigv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
)

// toAgent configures an access log that sends each entry to the agent at once.
func toAgent(name string) *grpclogv3.CommonGrpcAccessLogConfig {
	return &grpclogv3.CommonGrpcAccessLogConfig{
		LogName: name, TransportApiVersion: corev3.ApiVersion_V3,
		GrpcService: &corev3.GrpcService{TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{
			EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: mesh.AgentCluster},
		}},
		BufferSizeBytes: wrapperspb.UInt32(0), BufferFlushInterval: durationpb.New(time.Minute),
	}
}

func accessLog(name string, config proto.Message, filter *logFilter) *accesslogconfigv3.AccessLog {
	typed := &accesslogconfigv3.AccessLog_TypedConfig{TypedConfig: rewrite.Pack(config)}
	return &accesslogconfigv3.AccessLog{Name: name, ConfigType: typed, Filter: filter}
}

type logFilter = accesslogconfigv3.AccessLogFilter

func anyOf(filters ...*logFilter) *logFilter {
	return &logFilter{FilterSpecifier: &accesslogconfigv3.AccessLogFilter_OrFilter{OrFilter: &accesslogconfigv3.OrFilter{Filters: filters}}}
}

// both accepts nil as its second filter.
func both(a, b *logFilter) *logFilter {
	if b == nil {
		return a
	}
	return &logFilter{FilterSpecifier: &accesslogconfigv3.AccessLogFilter_AndFilter{
		AndFilter: &accesslogconfigv3.AndFilter{Filters: []*logFilter{a, b}},
	}}
}

func ofType(types ...dataaccesslogv3.AccessLogType) *logFilter {
	return &logFilter{FilterSpecifier: &accesslogconfigv3.AccessLogFilter_LogTypeFilter{
		LogTypeFilter: &accesslogconfigv3.LogTypeFilter{Types: types},
	}}
}

// failed selects failed connections.
func failed() *logFilter {
	return &logFilter{FilterSpecifier: &accesslogconfigv3.AccessLogFilter_ResponseFlagFilter{
		ResponseFlagFilter: &accesslogconfigv3.ResponseFlagFilter{Flags: []string{"UF"}},
	}}
}

func aged(op accesslogconfigv3.ComparisonFilter_Op, age time.Duration) *logFilter {
	limit := &corev3.RuntimeUInt32{DefaultValue: uint32(age.Milliseconds()), RuntimeKey: "isthmus.unset"}
	return &logFilter{FilterSpecifier: &accesslogconfigv3.AccessLogFilter_DurationFilter{
		DurationFilter: &accesslogconfigv3.DurationFilter{Comparison: &accesslogconfigv3.ComparisonFilter{Op: op, Value: limit}},
	}}
}
