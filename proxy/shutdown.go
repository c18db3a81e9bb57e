package proxy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/tcpconn/drain"
)

// DefaultDrain is the default of Config.Drain.
const DefaultDrain = 30 * time.Second

const (
	// minimumDrain is how long a proxy keeps serving even if it is idle, so that clients can learn of its withdrawal.
	minimumDrain = time.Second
	// orphanSilence is how long the opaque connections of an application that has exited may be silent. They stay
	// half-closed for as long as their peer does not use them.
	orphanSilence = 5 * time.Second
	// outboundLimit is how long opaque connections that the application opened delay the signal that stops it.
	outboundLimit = time.Second
	// restartDrain is how long a proxy that restarts is withdrawn before it exits. It may be its service's only instance.
	restartDrain = 500 * time.Millisecond
	// restartSilence is how long opaque connections must be silent before a restart closes them.
	restartSilence = time.Second
	// flushTimeout limits the delivery of the last metrics.
	flushTimeout = 2 * time.Second
)

// Stop shuts the proxy down gracefully: it withdraws the proxy, waits up to Config.Drain for traffic in flight and stops
// Envoy. Run then returns. Stop returns at once and may be called repeatedly.
func (a *Agent) Stop() { a.stopOnce.Do(func() { close(a.stop) }) }

// StopForRestart is Stop for a proxy that starts again at once while its application keeps running. The proxy stays ready while
// it waits up to Config.Drain for a moment without traffic in flight, and is withdrawn only briefly.
func (a *Agent) StopForRestart() {
	a.stopOnce.Do(func() {
		a.restart = true
		close(a.stop)
	})
}

// awaitLull returns when a restart would interrupt nothing, or after Config.Drain.
func (a *Agent) awaitLull(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Drain)
	defer cancel()
	a.cfg.Log.Info("restarting as soon as no traffic is in flight", "limit", a.cfg.Drain)
	_, _ = drain.Wait(ctx, a.envoy.Admin, drain.Policy{Silence: restartSilence, Serving: true}, nil) // finish reports what is left
}

// finish withdraws the proxy and waits for its traffic.
func (a *Agent) finish(ctx context.Context) {
	policy, limit := drain.Policy{Minimum: min(minimumDrain, a.cfg.Drain)}, a.cfg.Drain
	var reconnect func()
	switch {
	case a.restart:
		a.awaitLull(ctx)
		limit = min(limit, restartDrain)
	case a.cfg.Kind == mesh.EastWest:
		// The gateway cannot send GOAWAY inside the TLS that it forwards, so the control plane makes clients reconnect.
		reconnect = a.health.NextDrainRound
		reconnect()
	case a.cfg.Kind == mesh.Sidecar && a.cfg.Kubelet != "":
		policy.Silence, policy.Deliver = orphanSilence, true // the kubelet stops a native sidecar after the application
	}
	draining, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	a.health.Drain(draining)
	var carried sync.WaitGroup
	carried.Go(func() { a.tunnels.Drain(draining) })
	load, err := drain.Wait(draining, a.envoy.Admin, policy, reconnect)
	carried.Wait()
	if connections := load.Inbound + load.Outbound; errors.Is(err, context.DeadlineExceeded) && (load.Requests+connections > 0 || load.Undelivered) {
		a.cfg.Log.Warn("the drain duration is over, closing what is still open", "drain", a.cfg.Drain, "requests", load.Requests, "connections", connections)
		a.telemetry.Interrupt()
	}

	flushing, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	a.envoy.Admin.Flush(flushing)
	a.telemetry.Settle(flushing)
}

// serveDrained responds when the application can be stopped without failing a request. It follows POST /drain.
func (a *Agent) serveDrained(w http.ResponseWriter, r *http.Request) {
	if _, err := drain.Wait(r.Context(), a.envoy.Admin, drain.Policy{OutboundLimit: outboundLimit}, nil); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "drained")
}

// serveDelivered responds when the data of an application that has exited has left the network namespace.
func (a *Agent) serveDelivered(w http.ResponseWriter, r *http.Request) {
	if err := drain.Deliver(r.Context(), a.envoy.Admin); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "delivered")
}
