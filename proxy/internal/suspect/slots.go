package suspect

import (
	"strings"
	"sync"

	accesslogconfigv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/internal/spill"
	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/xds"
)

// LogName is the access log in which Envoy reports each connection to a gateway, and the slot that it is for.
// It also has the connections that failed.
const LogName = "slots"

// reconnectMark separates a slot's endpoint ID from the number of its reconnects.
const reconnectMark = "~"

// slotTable maps connections to slots. The kernel knows only the gateway that they lead to.
type slotTable struct {
	mu sync.Mutex // guards both maps
	// open were open at the last scan; recent have been reported since.
	open, recent map[ends]peer
}

func (t *slotTable) add(message *accesslogv3.StreamAccessLogsMessage) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.recent == nil {
		t.recent = map[ends]peer{}
	}
	for _, entry := range message.GetTcpLogs().GetLogEntry() {
		c := entry.GetCommonProperties()
		if isFailure(c) {
			continue
		}
		slot := slotAt(c.GetDownstreamLocalAddress().GetEnvoyInternalAddress())
		t.recent[ends{addressOf(c.GetUpstreamLocalAddress()), addressOf(c.GetUpstreamRemoteAddress())}] = slot
	}
}

// slotAt returns the slot that has an address in Envoy's configuration. Its copies in other priorities are the same slot.
func slotAt(internal *corev3.EnvoyInternalAddress) peer {
	id, _, _ := strings.Cut(internal.GetEndpointId(), reconnectMark)
	cluster := strings.TrimPrefix(internal.GetServerListenerName(), xdsname.EgressPrefix)
	return peer{cluster: cluster, slot: strings.TrimRight(id, spill.CopyMark)}
}

// isFailure reports whether an entry of [LogName] is for a connection that a gateway did not accept.
func isFailure(c *dataaccesslogv3.AccessLogCommon) bool {
	return c.GetAccessLogType() == dataaccesslogv3.AccessLogType_TcpConnectionEnd
}

// retain forgets the connections that have closed. It keeps the recent ones, which may be newer than the list.
func (t *slotTable) retain(sockets []socket) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.open) == 0 && len(t.recent) == 0 {
		return
	}
	next := t.recent
	if next == nil {
		next = make(map[ends]peer, len(t.open))
	}
	for _, s := range sockets {
		if slot, ok := t.open[s.ends]; ok && next[s.ends].slot == "" {
			next[s.ends] = slot
		}
	}
	t.open, t.recent = next, nil
}

func (t *slotTable) of(at ends) peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.open[at]
}

// withSlotLog adds the access log [LogName] to the internal listener for a cluster's gateways. The agent adds it, not the
// control plane, because agents of earlier releases would not understand the entries.
func withSlotLog(r xds.Resource) (xds.Resource, error) {
	l := &listenerv3.Listener{}
	if err := r.Body.UnmarshalTo(l); err != nil {
		return r, err
	}
	config, err := anypb.New(&grpclogv3.TcpGrpcAccessLogConfig{CommonConfig: toAgent(LogName)})
	if err != nil {
		return r, err
	}
	for _, chain := range l.FilterChains {
		for _, f := range chain.Filters {
			proxy := &tcpproxyv3.TcpProxy{}
			if f.GetTypedConfig().UnmarshalTo(proxy) != nil {
				continue // another filter
			}
			proxy.AccessLogOptions = &tcpproxyv3.TcpProxy_TcpAccessLogOptions{FlushAccessLogOnConnected: true}
			proxy.AccessLog = append(proxy.AccessLog, &accesslogconfigv3.AccessLog{
				Name: "isthmus.slots", ConfigType: &accesslogconfigv3.AccessLog_TypedConfig{TypedConfig: config},
				Filter: orFailed(connected()),
			})
			if err := f.GetTypedConfig().MarshalFrom(proxy); err != nil {
				return r, err
			}
		}
	}
	return xds.New(r.Name, l)
}

func connected() *accesslogconfigv3.AccessLogFilter {
	types := []dataaccesslogv3.AccessLogType{dataaccesslogv3.AccessLogType_TcpUpstreamConnected}
	return &accesslogconfigv3.AccessLogFilter{FilterSpecifier: &accesslogconfigv3.AccessLogFilter_LogTypeFilter{
		LogTypeFilter: &accesslogconfigv3.LogTypeFilter{Types: types},
	}}
}
