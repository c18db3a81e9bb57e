package xdsproxy

import (
	"context"
	"slices"

	"isthmus.dev/isthmus/proxy/ondemand"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
)

// Demand chooses the hosts of a sidecar, or reports those that an edge proxy uses. *ondemand.Loader implements and documents it.
type Demand interface {
	Rewrite
	Outdated() bool
	Watch(context.Context) <-chan struct{}
	FromReserve(xds.State) xds.State
	Observe(xds.State, ondemand.Link)
	Subscriptions(restart bool) (add, drop []string)
}

// types are the resource types that the agent requests.
func (c *Config) types() []string {
	if c.Demand == nil {
		return xds.Types[:]
	}
	return append(xds.Types[:len(xds.Types):len(xds.Types)], xds.OnDemandType)
}

// features are what this process announces.
func (c *Config) features() feature.Set {
	if loader, ok := c.Demand.(*ondemand.Loader); ok {
		return loader.Features()
	}
	return 0
}

// firstRequests starts a stream. The request for hosts goes first, so that the control plane knows them before it sends anything.
func (h *Proxy) firstRequests() []xds.Request {
	requests := h.client.Connect()
	for _, r := range requests {
		r.StripMarks() // until: 10, for control planes of 0.8.0
	}
	at := slices.IndexFunc(requests, func(r xds.Request) bool { return r.TypeURL == xds.OnDemandType })
	if at < 0 {
		return requests
	}
	hosts := requests[at]
	add, drop := h.cfg.Demand.Subscriptions(true)
	hosts.Subscribe, hosts.Unsubscribe = append(hosts.Subscribe, add...), drop
	return slices.Insert(slices.Delete(requests, at, at+1), 0, hosts)
}

// envoyIsCurrent reports whether Envoy has responded to the listeners and routes of the latest publication.
func (h *Proxy) envoyIsCurrent() bool {
	report, latest := h.envoyLive.Load(), h.published.Load()
	if report == nil || latest == nil || report.sequence != latest.sequence {
		return false
	}
	return !slices.ContainsFunc(report.types, func(t xds.TypeStatus) bool {
		return !t.Settled && (t.TypeURL == xds.ListenerType || t.TypeURL == xds.RouteType)
	})
}

// followDemand reports the stream's state to the Demand, and sends its subscriptions. advanced is whether a response has just been
// acknowledged.
func (h *Proxy) followDemand(advanced bool) {
	if h.cfg.Demand == nil {
		return
	}
	if h.cfg.Demand.Outdated() {
		h.publishKnown()
	}
	advanced = h.useReserve() || advanced
	received := h.counters.fromControlPlane.Load()
	h.cfg.Demand.Observe(h.client.State(), ondemand.Link{
		Connected: h.Connected(), Advanced: advanced || received != h.reported,
		Applying:       (h.link.up != nil || h.link.abandoned) && slices.ContainsFunc(envoyTypes, h.client.Pending),
		ApplyingRoutes: h.client.Pending(xds.ListenerType) || h.client.Pending(xds.RouteType),
		Current:        h.envoyIsCurrent(),
	})
	if h.reported = received; h.link.up == nil {
		return
	}
	if add, drop := h.cfg.Demand.Subscriptions(false); len(add)+len(drop) > 0 {
		h.link.send(xds.Request{TypeURL: xds.OnDemandType, Subscribe: add, Unsubscribe: drop})
	}
}

// useReserve applies hosts from the reserve as if the control plane had sent them, so Envoy's verdict and the cache cover them
// too. The next stream reports their versions, and the control plane then replaces or removes what differs.
func (h *Proxy) useReserve() (used bool) {
	if h.published.Load() == nil || slices.ContainsFunc(envoyTypes, h.client.Pending) {
		return false
	}
	added := h.cfg.Demand.FromReserve(h.client.State())
	if added.Empty() {
		return false
	}
	h.link.abandon()
	for _, t := range added.Types() {
		if err := h.client.Receive(xds.Response{TypeURL: t, Resources: slices.Collect(added.All(t))}); err != nil {
			h.cfg.Log.Warn("cannot use the reserve", "type", t, "err", err)
		}
	}
	h.publishKnown()
	for _, t := range added.Types() {
		h.applied(t)
	}
	return true
}
