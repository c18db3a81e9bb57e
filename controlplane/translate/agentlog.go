package translate

import (
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	routerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	tracingv3 "github.com/envoyproxy/go-control-plane/envoy/type/tracing/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds/xdsname"
)

// The access logs from which the agent learns which peers fail, and which imports are in use. Package xdsname describes each.

type logFilter = accesslogv3.AccessLogFilter

var (
	slotLog = grpcLog("isthmus.slots", &grpclogv3.TcpGrpcAccessLogConfig{CommonConfig: unbuffered(xdsname.SlotLog)},
		eitherLog(loggedAt(dataaccesslogv3.AccessLogType_TcpUpstreamConnected), flagged("UF")))
	importLog  = grpcLog("isthmus.imports", &grpclogv3.TcpGrpcAccessLogConfig{CommonConfig: agentLog(xdsname.ImportLog)}, nil)
	attemptLog = newAttemptLog()
)

// retryingRouter is the router of a client. Outside an internal listener, only its attempts show which slot a connection is for,
// and that it carries HTTP/2.
func retryingRouter(settings rule.Protocols, c calls) *routerv3.Router {
	r := router(settings)
	r.UpstreamHttpFilters = withB3(settings, budgetFilters)
	r.UpstreamLog = []*accesslogv3.AccessLog{c.attempts, attemptLog}
	r.UpstreamLogOptions = &routerv3.Router_UpstreamAccessLogOptions{FlushUpstreamLogOnUpstreamStream: true}
	return r
}

func newAttemptLog() *accesslogv3.AccessLog {
	config := &grpclogv3.HttpGrpcAccessLogConfig{
		CommonConfig: unbuffered(xdsname.AttemptLog), AdditionalResponseHeadersToLog: []string{resilience.UnreachedHeader},
	}
	config.CommonConfig.CustomTags = []*tracingv3.CustomTag{
		customTag(xdsname.UpstreamTag, "%UPSTREAM_HOST% %UPSTREAM_REMOTE_ADDRESS% %UPSTREAM_PROTOCOL%"),
	}
	// This selects 503 as well, because Envoy derives a gRPC status from the HTTP status. Only a CEL filter could test the
	// response header, and each listener would hold a compiled expression.
	unavailable := &logFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_GrpcStatusFilter{GrpcStatusFilter: &accesslogv3.GrpcStatusFilter{
		Statuses: []accesslogv3.GrpcStatusFilter_Status{accesslogv3.GrpcStatusFilter_UNAVAILABLE},
	}}}
	waited := lasted(accesslogv3.ComparisonFilter_GE, "isthmus.unset", 1) // a connection's first attempt waits for the handshake
	return grpcLog("isthmus.failures", config, eitherLog(
		both(loggedAt(dataaccesslogv3.AccessLogType_UpstreamEnd), eitherLog(unavailable, flagged("UF"))),
		both(loggedAt(dataaccesslogv3.AccessLogType_UpstreamPoolReady), waited),
	))
}

func agentLog(name string) *grpclogv3.CommonGrpcAccessLogConfig {
	return &grpclogv3.CommonGrpcAccessLogConfig{LogName: name, TransportApiVersion: corev3.ApiVersion_V3, GrpcService: agentService()}
}

// unbuffered sends each entry to the agent at once.
func unbuffered(name string) *grpclogv3.CommonGrpcAccessLogConfig {
	c := agentLog(name)
	c.BufferSizeBytes, c.BufferFlushInterval = u32(0), duration(time.Minute)
	return c
}

func grpcLog(name string, config proto.Message, filter *logFilter) *accesslogv3.AccessLog {
	return &accesslogv3.AccessLog{Name: name, Filter: filter, ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: pack(config)}}
}

func customTag(name, format string) *tracingv3.CustomTag {
	return &tracingv3.CustomTag{Tag: name, Type: &tracingv3.CustomTag_Value{Value: format}}
}

func eitherLog(filters ...*logFilter) *logFilter {
	return &logFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_OrFilter{OrFilter: &accesslogv3.OrFilter{Filters: filters}}}
}

func loggedAt(types ...dataaccesslogv3.AccessLogType) *logFilter {
	return &logFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_LogTypeFilter{LogTypeFilter: &accesslogv3.LogTypeFilter{Types: types}}}
}

// lasted compares the age of a connection, a request or an attempt with a key of Envoy's runtime, in milliseconds.
func lasted(op accesslogv3.ComparisonFilter_Op, key string, byDefault uint32) *logFilter {
	limit := &accesslogv3.ComparisonFilter{Op: op, Value: &corev3.RuntimeUInt32{DefaultValue: byDefault, RuntimeKey: key}}
	return &logFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_DurationFilter{
		DurationFilter: &accesslogv3.DurationFilter{Comparison: limit},
	}}
}
