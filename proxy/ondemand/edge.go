package ondemand

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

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

// Steps change nothing. They note the import of each listener.
func (e *Edge) Steps() []rewrite.Step {
	return []rewrite.Step{{Each: rewrite.Funcs{xds.ListenerType: e.note}, Forget: func(typeURL, name string) {
		e.mu.Lock()
		defer e.mu.Unlock()
		if typeURL == xds.ListenerType {
			delete(e.hosts, name)
		}
	}}}
}

func (e *Edge) note(_ *rewrite.Call, r xds.Resource) xds.Resource {
	l := &listenerv3.Listener{}
	if !strings.HasPrefix(r.Name, xdsname.EdgePrefix) || r.Body.UnmarshalTo(l) != nil {
		return r
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.hosts[r.Name], _, _ = strings.Cut(l.GetDefaultFilterChain().GetName(), ":")
	return r
}

// Connected takes a message of the access log xdsname.ImportLog.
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
