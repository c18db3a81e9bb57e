//go:build integration

package suspect

import (
	"slices"
	"strings"
	"testing"

	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/xds"
)

func reportsSessions(t *testing.T, s *sidecar) {
	clients := 0
	for _, m := range everywhere[*hcmv3.HttpConnectionManager](s.served, xds.ListenerType) {
		for _, log := range m.AccessLog {
			c := &grpclogv3.HttpGrpcAccessLogConfig{}
			if log.GetTypedConfig().UnmarshalTo(c) != nil || log.Name != "isthmus.entries" {
				continue
			}
			var age uint32
			for _, f := range log.Filter.GetOrFilter().GetFilters() {
				age += f.GetDurationFilter().GetComparison().GetValue().GetDefaultValue()
			}
			if int64(age) != traffic.LongConnection.Milliseconds() {
				t.Errorf("%s does not select long streams: %v", m.StatPrefix, log.Filter)
			}
			if c.CommonConfig.LogName != traffic.SourceScope {
				continue
			}
			clients++
			if m.GetAccessLogOptions().GetAccessLogFlushInterval() == nil || !strings.Contains(c.String(), "UPSTREAM_PEER_URI_SAN") {
				t.Errorf("%s does not report open streams with the server's identity", m.StatPrefix)
			}
		}
	}
	reason := func(c *grpclogv3.TcpGrpcAccessLogConfig) bool {
		return strings.Contains(c.String(), "DOWNSTREAM_LOCAL_CLOSE_REASON")
	}
	found := slices.ContainsFunc(everywhere[*grpclogv3.TcpGrpcAccessLogConfig](s.served, xds.ListenerType), reason)
	if !found || clients == 0 {
		t.Errorf("close reasons are reported: %t; %d listeners report a client's streams", found, clients)
	}
}
