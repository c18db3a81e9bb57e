package revocation

import (
	"context"
	"strings"
	"sync"
	"time"

	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite/direct"
	"isthmus.dev/isthmus/proxy/tcpconn/reset"
)

// batchPause collects the reports of many sessions, because each reset searches all of Envoy's sockets.
const batchPause = 250 * time.Millisecond

// Outbound resets the sessions that this proxy has opened to a member that is no longer trusted. It reads the periodic reports
// from which the agent counts long sessions. Only direct slots need it: the others end with their member's internal listener.
//
// A session is recognized by its slot and not by its gateway, whose address can change, and which a hub shares with other members.
type Outbound struct {
	enforcer *Enforcer
	// own returns this cluster's trust domain.
	own   func() mesh.TrustDomain
	envoy reset.Socket
	due   chan struct{}

	mu      sync.Mutex // guards pending
	pending []reset.Target
}

// Outbound returns the Enforcer's counterpart for outbound sessions.
func (r *Enforcer) Outbound(own func() mesh.TrustDomain, envoy reset.Socket) *Outbound {
	return &Outbound{enforcer: r, own: own, envoy: envoy, due: make(chan struct{}, 1)}
}

// Check takes a message of the access log traffic.SourceScope.
func (o *Outbound) Check(message *accesslogv3.StreamAccessLogsMessage) {
	for _, entry := range message.GetTcpLogs().GetLogEntry() {
		o.take(entry.GetCommonProperties())
	}
	for _, entry := range message.GetHttpLogs().GetLogEntry() {
		o.take(entry.GetCommonProperties())
	}
}

func (o *Outbound) take(report *dataaccesslogv3.AccessLogCommon) {
	member, gateways := direct.Destination(report.GetUpstreamRemoteAddress().GetEnvoyInternalAddress())
	local, err := addressOf(report.GetUpstreamLocalAddress())
	if len(gateways) == 0 || err != nil {
		return
	}
	_, federation, _ := strings.Cut(string(o.own()), ".")
	if m := o.enforcer.known(); m.anchors == nil || m.anchors.Admits(mesh.TrustDomainOf(member, mesh.FederationName(federation))) {
		return
	}
	for _, gateway := range gateways { // Envoy does not report which one it has connected to
		o.enqueue(reset.Target{Local: local, Remote: gateway})
	}
}

func (o *Outbound) enqueue(target reset.Target) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pending = append(o.pending, target)
	select {
	case o.due <- struct{}{}:
	default:
	}
}

// Run resets the reported sessions until ctx ends. Envoy reports a session again if that fails.
func (o *Outbound) Run(ctx context.Context) error {
	for {
		select {
		case <-o.due:
		case <-ctx.Done():
		}
		if !backoff.Sleep(ctx, batchPause) {
			return ctx.Err()
		}
		switch count, err := o.envoy.Reset(ctx, o.takePending()); {
		case err != nil && ctx.Err() == nil:
			o.enforcer.failures.Do(func() { o.enforcer.log.Error("cannot close the connections to an untrusted cluster", "err", err) })
		case count > 0:
			o.enforcer.endings.Do(func() { o.enforcer.log.Info("closed connections to an untrusted cluster", "connections", count) })
		}
	}
}

func (o *Outbound) takePending() (targets []reset.Target) {
	o.mu.Lock()
	defer o.mu.Unlock()
	targets, o.pending = o.pending, nil
	return targets
}
