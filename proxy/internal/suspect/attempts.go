package suspect

import (
	"bytes"
	"slices"

	accesslogconfigv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	routerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/xds"
)

// AttemptLogName is the access log in which Envoy reports the attempts of HTTP requests that may have reached no application.
const AttemptLogName = "attempts"

// Names from package rule/resilience, which the agent does not link.
const (
	unreachedHeader = "x-isthmus-unreached"
	// retryFilter is in the routers that choose among endpoints.
	retryFilter = "isthmus.retries"
)

// failure is a connection or a request that reached no application.
type failure struct {
	// peer has only an address if it is not a slot.
	peer peer
	// connected is set if the peer's sidecar reported the failure.
	connected bool
}

// failureOf reports false for an application's own response.
func failureOf(entry *dataaccesslogv3.HTTPAccessLogEntry) (failure, bool) {
	c := entry.GetCommonProperties()
	_, unreached := entry.GetResponse().GetResponseHeaders()[unreachedHeader]
	f := failure{peer: peer{address: addressOf(c.GetUpstreamRemoteAddress())}, connected: unreached}
	if internal := c.GetUpstreamRemoteAddress().GetEnvoyInternalAddress(); internal != nil {
		f.peer = slotAt(internal)
	}
	return f, unreached || c.GetResponseFlags().GetUpstreamConnectionFailure()
}

// hasRetries rules out most other listeners without decoding them.
func hasRetries(r xds.Resource) bool { return bytes.Contains(r.Body.GetValue(), []byte(retryFilter)) }

// withAttemptLog adds the access log [AttemptLogName] to a listener's routers. The agent adds it for the reason at [withSlotLog].
func withAttemptLog(r xds.Resource) (xds.Resource, error) {
	l := &listenerv3.Listener{}
	if err := r.Body.UnmarshalTo(l); err != nil {
		return r, err
	}
	for _, chain := range append(slices.Clip(l.FilterChains), l.DefaultFilterChain) {
		for _, f := range chain.GetFilters() {
			if err := logAttempts(f.GetTypedConfig()); err != nil {
				return r, err
			}
		}
	}
	return xds.New(r.Name, l)
}

// logAttempts changes a network filter if it is a connection manager whose router retries.
func logAttempts(filter *anypb.Any) error {
	manager, router := &hcmv3.HttpConnectionManager{}, &routerv3.Router{}
	if !filter.MessageIs(manager) {
		return nil
	}
	if err := filter.UnmarshalTo(manager); err != nil {
		return err
	}
	for _, f := range manager.HttpFilters {
		if f.GetTypedConfig().UnmarshalTo(router) != nil || len(router.UpstreamHttpFilters) == 0 {
			continue
		}
		config, err := anypb.New(&grpclogv3.HttpGrpcAccessLogConfig{
			CommonConfig: toAgent(AttemptLogName), AdditionalResponseHeadersToLog: []string{unreachedHeader},
		})
		if err != nil {
			return err
		}
		router.UpstreamLog = append(router.UpstreamLog, &accesslogconfigv3.AccessLog{
			Name: "isthmus.failures", ConfigType: &accesslogconfigv3.AccessLog_TypedConfig{TypedConfig: config}, Filter: orFailed(unavailable()),
		})
		if err := repack(f.GetTypedConfig(), router); err != nil {
			return err
		}
	}
	return repack(filter, manager)
}

// unavailable selects 503 as well, because Envoy derives a gRPC status from the HTTP status. Only a CEL filter could test the
// response header, and each listener would hold a compiled expression.
func unavailable() *accesslogconfigv3.AccessLogFilter {
	statuses := []accesslogconfigv3.GrpcStatusFilter_Status{accesslogconfigv3.GrpcStatusFilter_UNAVAILABLE}
	return &accesslogconfigv3.AccessLogFilter{FilterSpecifier: &accesslogconfigv3.AccessLogFilter_GrpcStatusFilter{
		GrpcStatusFilter: &accesslogconfigv3.GrpcStatusFilter{Statuses: statuses},
	}}
}
