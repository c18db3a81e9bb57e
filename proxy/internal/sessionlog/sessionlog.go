// Package sessionlog makes Envoy report long HTTP streams while they are open, and why it closed a long TCP connection.
//
// The agent changes the listeners, not the control plane, whose upgrade would then drain the connections of running proxies.
package sessionlog

import (
	"bytes"
	"slices"
	"strings"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	tracingv3 "github.com/envoyproxy/go-control-plane/envoy/type/tracing/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

const (
	logName  = "isthmus.entries"
	closeTag = "close"
	interval = 10 * time.Second
)

// LongMilliseconds is the age from which Envoy reports a stream. The runtime key traffic.Wake.Milliseconds must not exceed it.
const LongMilliseconds = uint32(traffic.LongConnection / time.Millisecond)

// Interrupted reports whether Envoy closed a connection because its filter chain or its listener had changed.
func Interrupted(c *dataaccesslogv3.AccessLogCommon) bool {
	reason := c.GetCustomTags()[closeTag]
	return reason == "filter_chain_is_being_removed" || reason == "purging_socket_that_have_not_progressed_to_connections"
}

// Steps returns the rewrite.
func Steps() []rewrite.Step {
	return []rewrite.Step{{Each: rewrite.Funcs{xds.ListenerType: rewrite.Try(editListener)}}}
}

func editListener(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	l := &listenerv3.Listener{}
	if !bytes.Contains(r.Body.GetValue(), []byte(logName)) || r.Body.UnmarshalTo(l) != nil {
		return r, nil
	}
	for _, chain := range append(slices.Clip(l.FilterChains), l.DefaultFilterChain) {
		for _, f := range chain.GetFilters() {
			rewrite.Edit(f.GetTypedConfig(), &hcmv3.HttpConnectionManager{}, reportStreams)
			rewrite.Edit(f.GetTypedConfig(), &tcpproxyv3.TcpProxy{}, reportCloseReason)
		}
	}
	return xds.New(r.Name, l)
}

func isEntries(log *accesslogv3.AccessLog) bool { return log.Name == logName && log.Filter != nil }

func reportCloseReason(p *tcpproxyv3.TcpProxy) {
	i := slices.IndexFunc(p.AccessLog, isEntries)
	if i < 0 {
		return
	}
	rewrite.Edit(p.AccessLog[i].GetTypedConfig(), &grpclogv3.TcpGrpcAccessLogConfig{}, func(c *grpclogv3.TcpGrpcAccessLogConfig) {
		if common := c.CommonConfig; common != nil {
			reason := &tracingv3.CustomTag_Value{Value: "%DOWNSTREAM_LOCAL_CLOSE_REASON%"}
			common.CustomTags = append(common.CustomTags, &tracingv3.CustomTag{Tag: closeTag, Type: reason})
		}
	})
}

func reportStreams(m *hcmv3.HttpConnectionManager) {
	i := slices.IndexFunc(m.AccessLog, isEntries)
	if i < 0 {
		return
	}
	entries := m.AccessLog[i]
	if m.AccessLogOptions == nil {
		m.AccessLogOptions = &hcmv3.HttpConnectionManager_HcmAccessLogOptions{AccessLogFlushInterval: durationpb.New(interval)}
		for _, log := range m.AccessLog {
			if log != entries {
				log.Filter = onlyAtEnd(log.Filter)
			}
		}
	}
	// The logger's own filter for slow requests also selects long streams, which saves each request another filter.
	if parts := entries.Filter.GetAndFilter().GetFilters(); len(parts) == 2 && parts[0].GetLogTypeFilter() != nil {
		entries.Filter = parts[1]
	}
	for _, f := range entries.Filter.GetOrFilter().GetFilters() {
		if age := f.GetDurationFilter().GetComparison().GetValue(); age != nil {
			age.DefaultValue = LongMilliseconds
		}
	}
	rewrite.Edit(entries.GetTypedConfig(), &grpclogv3.HttpGrpcAccessLogConfig{}, addServerIdentity)
}

// onlyAtEnd keeps a logger from counting or logging a stream at each periodic report.
func onlyAtEnd(f *accesslogv3.AccessLogFilter) *accesslogv3.AccessLogFilter {
	ended := &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_LogTypeFilter{
		LogTypeFilter: &accesslogv3.LogTypeFilter{Types: []dataaccesslogv3.AccessLogType{dataaccesslogv3.AccessLogType_DownstreamEnd}},
	}}
	if f == nil {
		return ended
	}
	return &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_AndFilter{
		AndFilter: &accesslogv3.AndFilter{Filters: []*accesslogv3.AccessLogFilter{f, ended}},
	}}
}

// addServerIdentity fills in the last of traffic.EntryTags at a client, whose open streams would otherwise look like plaintext.
func addServerIdentity(c *grpclogv3.HttpGrpcAccessLogConfig) {
	for _, tag := range c.GetCommonConfig().GetCustomTags() {
		if c.CommonConfig.LogName == traffic.SourceScope && tag.Tag == traffic.EntryTag && strings.HasSuffix(tag.GetValue(), "\n") {
			tag.Type = &tracingv3.CustomTag_Value{Value: tag.GetValue() + "%UPSTREAM_PEER_URI_SAN%"}
		}
	}
}
