package proxyserver

import (
	"maps"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

// This file keeps routine certificate renewals out of the events.
//
// A proxy that has renewed its certificate reopens its xDS stream, so that the control plane sees the new certificate.
// Proxies of no release announce that, so the control plane infers it from the certificates that it has issued.

const (
	// reportLag is how long after a disconnection the leader may hear of the renewal, which another replica may have signed.
	reportLag = 2 * time.Second
	// grace is how long a proxy may take to close its stream after a renewal, and again to open the next one.
	grace = 15 * time.Second
)

// renewalFilter drops the Disconnected and Connected events of a proxy that reconnects because of a renewal. It delays other
// Disconnected warnings by reportLag, or by grace if the proxy has just renewed. The zero value is ready for concurrent use.
type renewalFilter struct {
	mu     sync.Mutex // guards the following
	issued map[mesh.ObjectName]time.Time
	held   map[mesh.ObjectName]disconnection
	swept  time.Time
}

// disconnection is a warning that is held back.
type disconnection struct {
	event   event.Event
	at      time.Time
	renewal bool
}

func (d disconnection) deadline() time.Time {
	if d.renewal {
		return d.at.Add(grace)
	}
	return d.at.Add(reportLag)
}

// Issued notes a new certificate.
func (f *renewalFilter) Issued(now time.Time, e identity.Issued) {
	if e.Application {
		return
	}
	proxy := mesh.ObjectName{Kind: event.KindProxy, Namespace: e.Namespace, Name: e.Instance}
	f.mu.Lock()
	defer f.mu.Unlock()
	if d, ok := f.held[proxy]; ok {
		d.renewal = d.renewal || now.Before(d.deadline())
		f.held[proxy] = d
		return
	}
	if f.issued == nil {
		f.issued = map[mesh.ObjectName]time.Time{}
	}
	f.issued[proxy] = now
}

// Apply returns the events to record now, given the new ones. Call it again by next, unless that is zero.
func (f *renewalFilter) Apply(now time.Time, events []event.Event) (out []event.Event, next time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.held == nil {
		f.held = map[mesh.ObjectName]disconnection{}
	}
	for _, e := range events {
		d, held := f.held[e.Object]
		switch {
		case e.Reason == event.Disconnected && e.Type == event.Warning && !held:
			f.held[e.Object] = disconnection{event: e, at: now, renewal: now.Sub(f.issued[e.Object]) < grace}
		case e.Reason == event.Connected:
			// A certificate explains one reconnection, and a proxy's first certificate explains none.
			delete(f.issued, e.Object)
			delete(f.held, e.Object)
			switch {
			case !held:
				out = append(out, e)
			case !d.renewal:
				out = append(out, d.event, e)
			}
		default:
			out = append(out, e)
		}
	}
	if now.Sub(f.swept) > grace {
		f.swept = now
		maps.DeleteFunc(f.issued, func(_ mesh.ObjectName, at time.Time) bool { return now.Sub(at) >= grace })
	}
	overdue, next := f.release(now)
	return slices.Concat(overdue, out), next
}

// release removes the warnings whose proxies have not returned in time. It needs mu.
func (f *renewalFilter) release(now time.Time) (overdue []event.Event, next time.Time) {
	for proxy, d := range f.held {
		switch deadline := d.deadline(); {
		case !now.Before(deadline):
			overdue = append(overdue, d.event)
			delete(f.held, proxy)
		case next.IsZero() || deadline.Before(next):
			next = deadline
		}
	}
	return overdue, next
}
