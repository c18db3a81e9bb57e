package translate

import (
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	tracingv3 "github.com/envoyproxy/go-control-plane/envoy/type/tracing/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
)

// reportEvery is how often a connection whose stream goes on is reported to the agent, which closes those of clusters that
// are no members any more (docs/design/trust.md#closing-connections-after-eviction). It bounds how long such a connection lives on. Half of it costs twice as much:
// 35 us of CPU a report (measured).
const reportEvery = 10 * time.Second

// inboundKeepalive makes an idle connection send packets, which a revocation by packet filter needs (proxy/redirect): the
// client is reset within 10 s, the application 5 s later. A client that is unreachable is given up after 130 s.
func inboundKeepalive() *corev3.TcpKeepalive {
	return &corev3.TcpKeepalive{KeepaliveTime: u32(10), KeepaliveInterval: u32(5), KeepaliveProbes: u32(24)}
}

// reportTCP has the proxy report a connection when it is made and as long as it lives. One whose handshake began before the
// anchors changed is found at once.
func reportTCP(p *tcpproxyv3.TcpProxy) {
	p.AccessLog = reports(&grpclogv3.TcpGrpcAccessLogConfig{CommonConfig: toAgent()},
		dataaccesslogv3.AccessLogType_TcpUpstreamConnected, dataaccesslogv3.AccessLogType_TcpPeriodic)
	p.AccessLogOptions = &tcpproxyv3.TcpProxy_TcpAccessLogOptions{AccessLogFlushInterval: duration(reportEvery), FlushAccessLogOnConnected: true}
}

// reportHTTP has the manager report requests as long as they last. Short ones are never reported: the route's rules judge
// each when it begins.
func reportHTTP(m *hcmv3.HttpConnectionManager) {
	m.AccessLog = reports(&grpclogv3.HttpGrpcAccessLogConfig{CommonConfig: toAgent()}, dataaccesslogv3.AccessLogType_DownstreamPeriodic)
	m.AccessLogOptions = &hcmv3.HttpConnectionManager_HcmAccessLogOptions{AccessLogFlushInterval: duration(reportEvery)}
}

func reports(config proto.Message, types ...dataaccesslogv3.AccessLogType) []*accesslogv3.AccessLog {
	return []*accesslogv3.AccessLog{{
		Name: "isthmus.report",
		Filter: &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_LogTypeFilter{
			LogTypeFilter: &accesslogv3.LogTypeFilter{Types: types},
		}},
		ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: pack(config)},
	}}
}

// toAgent sends reports to the agent. The kernel knows a connection by the address that it was redirected to, which is not
// the one that Envoy reports otherwise.
func toAgent() *grpclogv3.CommonGrpcAccessLogConfig {
	return &grpclogv3.CommonGrpcAccessLogConfig{
		LogName: "connections", TransportApiVersion: corev3.ApiVersion_V3, GrpcService: agentService(),
		CustomTags: []*tracingv3.CustomTag{{Tag: mesh.SocketTag, Type: &tracingv3.CustomTag_Value{Value: "%DOWNSTREAM_DIRECT_LOCAL_ADDRESS%"}}},
	}
}

func agentService() *corev3.GrpcService {
	return &corev3.GrpcService{TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: mesh.AgentCluster}}}
}
