package xdsproxy

import (
	"maps"
	"sync"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// movedPerBatch limits the names in one health report.
const movedPerBatch = 128

// movedSlots follows the SNI names whose pods changed at an east-west gateway. A connection stays with its pod, so importers
// must reconnect, but only after Envoy has the change. See docs/design/routing.md#vacated-slots.
//
// Waiting for all gateways before publishing would let a hung one hold back every new pod.
type movedSlots struct {
	received map[string]bool // Envoy may not have these yet; owned by run

	mu       sync.Mutex      // guards the following
	accepted map[string]bool // these wait for the next batch
	batch    []string        // reported, and not confirmed
	number   uint64          // of the batch
}

// compareEndpoints inspects a response before the client has it.
func (h *Proxy) compareEndpoints(resp xds.Response) {
	if resp.TypeURL != xds.EndpointType || h.cfg.Kind != mesh.EastWest {
		return
	}
	state := h.client.State()
	for _, r := range resp.Resources {
		if old, known := state.Get(xds.EndpointType, r.Name); known && old.Version != r.Version {
			h.moved.received[r.Name] = true
		}
	}
}

// tellMoved releases the changes that Envoy has accepted.
func (h *Proxy) tellMoved() {
	m := &h.moved
	if len(m.received) == 0 || !h.verdict.taken(xds.EndpointType) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.Copy(m.accepted, m.received)
	clear(m.received)
	h.doubted.Ring()
}

// MovedSlots returns the fields moved_slots and moved_batch of a health report. It repeats a batch until ConfirmMoved ends it.
func (h *Proxy) MovedSlots() (names []string, batch uint64) {
	m := &h.moved
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.batch == nil && len(m.accepted) > 0 {
		m.number++
		for name := range m.accepted {
			if len(m.batch) == movedPerBatch {
				break
			}
			m.batch = append(m.batch, name)
			delete(m.accepted, name)
		}
	}
	return m.batch, m.number
}

// ConfirmMoved records that the slots of a batch have new generations.
func (h *Proxy) ConfirmMoved(batch uint64) {
	m := &h.moved
	m.mu.Lock()
	defer m.mu.Unlock()
	if batch == m.number && m.batch != nil {
		m.batch = nil
		h.doubted.Ring()
	}
}
