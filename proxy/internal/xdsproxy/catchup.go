package xdsproxy

import (
	"slices"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/xds"
)

// catchUpTime is how long after a stream's start a change counts as missed. Nothing marks the end of a resumed stream's first responses.
const catchUpTime = 5 * time.Second

// catchUp follows the endpoints that changed while the agent had no stream to the control plane.
type catchUp struct {
	resumed time.Time // when the control plane first responded on this stream
	missed  bool
	done    atomic.Bool // Envoy has accepted them; the only field that is not owned by run
}

// compareEndpoints looks at a response before the client has it.
func (h *Proxy) compareEndpoints(resp xds.Response) {
	if resp.TypeURL != xds.EndpointType || time.Since(h.catchUp.resumed) > catchUpTime {
		return
	}
	state := h.client.State()
	h.catchUp.missed = h.catchUp.missed || slices.ContainsFunc(resp.Resources, func(r xds.Resource) bool {
		old, known := state.Get(xds.EndpointType, r.Name)
		return known && old.Version != r.Version
	})
}

// tellCatchUp also ends the report with its stream, because the next control plane would take it for a new one.
func (h *Proxy) tellCatchUp() {
	c := &h.catchUp
	if !h.Connected() {
		c.missed = false
	}
	if done := c.missed && (c.done.Load() || h.verdict.taken(xds.EndpointType)); c.done.Swap(done) != done {
		h.doubted.Ring()
	}
}

// CaughtUp reports whether Envoy had outdated endpoints when the current stream began, and has accepted the new ones.
func (h *Proxy) CaughtUp() bool { return h.catchUp.done.Load() }
