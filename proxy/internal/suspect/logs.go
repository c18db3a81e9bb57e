package suspect

import (
	"time"

	accesslogconfigv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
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

// orFailed selects what filter selects, and failed connections.
func orFailed(filter *accesslogconfigv3.AccessLogFilter) *accesslogconfigv3.AccessLogFilter {
	failed := &accesslogconfigv3.AccessLogFilter{FilterSpecifier: &accesslogconfigv3.AccessLogFilter_ResponseFlagFilter{
		ResponseFlagFilter: &accesslogconfigv3.ResponseFlagFilter{Flags: []string{"UF"}},
	}}
	return &accesslogconfigv3.AccessLogFilter{FilterSpecifier: &accesslogconfigv3.AccessLogFilter_OrFilter{
		OrFilter: &accesslogconfigv3.OrFilter{Filters: []*accesslogconfigv3.AccessLogFilter{filter, failed}},
	}}
}

// repack encodes maps in a fixed order. Envoy drains a filter chain whose bytes change.
func repack(into *anypb.Any, m proto.Message) error {
	return anypb.MarshalFrom(into, m, proto.MarshalOptions{Deterministic: true})
}
