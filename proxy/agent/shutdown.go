package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/internal/drain"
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
	// flushTimeout limits the delivery of the last metrics.
	flushTimeout = 2 * time.Second
)

// Stop shuts the proxy down gracefully: it withdraws the proxy, waits up to Config.Drain for traffic in flight and stops
// Envoy. Run then returns. Stop returns at once and may be called repeatedly.
func (a *Agent) Stop() { a.stopOnce.Do(func() { close(a.stop) }) }

// finish withdraws the proxy and waits for its traffic.
func (a *Agent) finish(ctx context.Context) {
	policy := drain.Policy{Minimum: min(minimumDrain, a.cfg.Drain)}
	var reconnect func()
	switch {
	case a.cfg.Kind == mesh.EastWest:
		// The gateway cannot send GOAWAY inside the TLS that it forwards, so the control plane makes clients reconnect.
		reconnect = a.health.NextDrainRound
		reconnect()
	case a.cfg.Kind == mesh.Sidecar && a.cfg.Kubelet != "":
		policy.Silence = orphanSilence // the kubelet stops a native sidecar after the application
	}
	draining, cancel := context.WithTimeout(ctx, a.cfg.Drain)
	defer cancel()
	a.health.Drain(draining)
	load, err := drain.Wait(draining, a.envoy.Admin, policy, reconnect)
	if connections := load.Inbound + load.Outbound; errors.Is(err, context.DeadlineExceeded) && load.Requests+connections > 0 {
		a.cfg.Log.Warn("the drain duration is over, closing what is still open", "drain", a.cfg.Drain, "requests", load.Requests, "connections", connections)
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
