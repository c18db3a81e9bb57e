package ondemand

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	accesslogconfigv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

// EdgeLogName is the access log in which an edge proxy's Envoy reports the connections to imports, in batches of a second.
// A connection is reported when it is established, when it ends or fails, and every 20 s in between.
const EdgeLogName = "imports"

// Edge tells the control plane which imports an edge proxy uses, by subscribing to their hosts. The proxy has every import
// anyway, so no connection waits. The control plane then keeps the endpoints of those imports current.
type Edge struct {
	due bell.Bell

	mu    sync.Mutex           // guards the rest
	hosts map[string]string    // by the names of their listeners
	used  map[string]time.Time // the last report of a connection to each host
	// sent are the subscriptions of the present stream. differs is set if they may not be the hosts of used.
	sent    map[string]bool
	differs bool
	expiry  *time.Timer // nil while used is empty
}

// NewEdge returns an Edge that has seen no connection.
func NewEdge() *Edge {
	return &Edge{hosts: map[string]string{}, used: map[string]time.Time{}, sent: map[string]bool{}}
}

// Steps add the access log [EdgeLogName] to the listeners of imports. If the control plane added it, an upgrade would drain the
// connections of running proxies.
func (e *Edge) Steps() []rewrite.Step {
	return []rewrite.Step{{Each: rewrite.Funcs{xds.ListenerType: rewrite.Try(e.addLog)}, Forget: func(typeURL, name string) {
		e.mu.Lock()
		defer e.mu.Unlock()
		if typeURL == xds.ListenerType {
			delete(e.hosts, name)
		}
	}}}
}

func (e *Edge) addLog(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	l := &listenerv3.Listener{}
	if !strings.HasPrefix(r.Name, xdsname.EdgePrefix) || r.Body.UnmarshalTo(l) != nil || logConnections(l.DefaultFilterChain) != nil {
		return r, nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.hosts[r.Name], _, _ = strings.Cut(l.GetDefaultFilterChain().GetName(), ":")
	return xds.New(r.Name, l)
}

func logConnections(chain *listenerv3.FilterChain) error {
	config, err := anypb.New(&grpclogv3.TcpGrpcAccessLogConfig{CommonConfig: &grpclogv3.CommonGrpcAccessLogConfig{
		LogName: EdgeLogName, TransportApiVersion: corev3.ApiVersion_V3,
		GrpcService: &corev3.GrpcService{TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{
			EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: mesh.AgentCluster},
		}},
	}})
	if err != nil {
		return err
	}
	for _, f := range chain.GetFilters() {
		proxy := &tcpproxyv3.TcpProxy{}
		if f.GetTypedConfig().UnmarshalTo(proxy) != nil {
			continue
		}
		proxy.AccessLog = append(proxy.AccessLog, &accesslogconfigv3.AccessLog{
			Name: "isthmus.imports", ConfigType: &accesslogconfigv3.AccessLog_TypedConfig{TypedConfig: config},
		})
		// Envoy drains a filter chain whose bytes change.
		if err := anypb.MarshalFrom(f.GetTypedConfig(), proxy, proto.MarshalOptions{Deterministic: true}); err != nil {
			return err
		}
	}
	return nil
}

// Connected takes a message of the access log [EdgeLogName].
func (e *Edge) Connected(message *accesslogv3.StreamAccessLogsMessage) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	for _, entry := range message.GetTcpLogs().GetLogEntry() {
		port := entry.GetCommonProperties().GetDownstreamLocalAddress().GetSocketAddress().GetPortValue()
		host := e.hosts[fmt.Sprint(xdsname.EdgePrefix, port)]
		if host == "" {
			continue
		}
		if _, known := e.used[host]; !known {
			e.differs = true
			e.due.Ring()
		}
		if e.used[host] = now; e.expiry == nil {
			e.expiry = time.AfterFunc(scanInterval, e.expire)
		}
	}
}

// expire forgets the hosts that have been idle for as long as a sidecar keeps one.
func (e *Edge) expire() {
	e.mu.Lock()
	defer e.mu.Unlock()
	before := len(e.used)
	if maps.DeleteFunc(e.used, func(_ string, at time.Time) bool { return time.Since(at) >= idleLimit }); len(e.used) < before {
		e.differs = true
		e.due.Ring()
	}
	if len(e.used) == 0 {
		e.expiry = nil
		return
	}
	e.expiry.Reset(scanInterval)
}

// Subscriptions is [Loader.Subscriptions].
func (e *Edge) Subscriptions(restart bool) (add, drop []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if restart {
		clear(e.sent)
	} else if !e.differs {
		return nil, nil
	}
	e.differs = false
	for host := range e.sent {
		if _, used := e.used[host]; !used {
			drop = append(drop, host)
			delete(e.sent, host)
		}
	}
	for host := range e.used {
		if !e.sent[host] {
			add, e.sent[host] = append(add, host), true
		}
	}
	return add, drop
}

// Watch signals when Subscriptions may have something new, as bell.Bell.Watch does.
func (e *Edge) Watch(ctx context.Context) <-chan struct{} { return e.due.Watch(ctx) }

// Outdated reports false: the steps depend only on the configuration.
func (e *Edge) Outdated() bool { return false }

// Observe does nothing, because the control plane does not respond to these subscriptions.
func (e *Edge) Observe(xds.State, Link) {}

// FromReserve returns nothing, because the proxy has every import.
func (e *Edge) FromReserve(xds.State) xds.State { return xds.State{} }
