//go:build integration

package proxy

import (
	"testing"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	tracingv3 "github.com/envoyproxy/go-control-plane/envoy/type/tracing/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/telemetry"
	"isthmus.dev/isthmus/xds/accesslog"
)

// sleeping is an access logger that tells of all requests while a key of the runtime says so.
func sleeping() []*accesslogv3.AccessLog {
	return []*accesslogv3.AccessLog{{
		Name: "sleeping",
		Filter: &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_RuntimeFilter{RuntimeFilter: &accesslogv3.RuntimeFilter{
			RuntimeKey: traffic.WakeAt[traffic.Source].Share, PercentSampled: &typev3.FractionalPercent{Denominator: typev3.FractionalPercent_TEN_THOUSAND},
		}}},
		ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: pack(&grpclogv3.HttpGrpcAccessLogConfig{CommonConfig: &grpclogv3.CommonGrpcAccessLogConfig{
			LogName: traffic.SourceScope, TransportApiVersion: corev3.ApiVersion_V3,
			GrpcService: &corev3.GrpcService{TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: mesh.AgentCluster}}},
			CustomTags:  []*tracingv3.CustomTag{{Tag: traffic.EntryTag, Type: &tracingv3.CustomTag_Value{Value: "http/reviews\n\n\n\n\n"}}},
		}})},
	}}
}

// checkEntries: single calls are told from when somebody wants them.
func checkEntries(t *testing.T, r *running, socket string) {
	got := r.agent.telemetry.Subscribe(10)
	defer got.Close()
	answers(socket, "/asleep", "")()
	r.agent.envoy.Runtime.Set("test", envoy.Switches{traffic.WakeAt[traffic.Source].Share: traffic.WholeShare})
	checkAwake(t, got, socket)
}

// checkAwake calls until Envoy tells of a call.
func checkAwake(t *testing.T, r *telemetry.Reader, socket string) {
	t.Helper()
	var one *accesslog.Entry
	eventually(t, "a call is told", truth(func() bool {
		answers(socket, "/awake", "")()
		select {
		case one = <-r.C:
			return one.Path == "/awake" // Envoy may tell only now of a call before
		case <-time.After(100 * time.Millisecond):
			return false
		}
	}))
	if one.Path != "/awake" || one.Code != 200 || one.Source.Workload != "reviews-v1" {
		t.Errorf("told of %+v, want a call to /awake", one)
	}
}
