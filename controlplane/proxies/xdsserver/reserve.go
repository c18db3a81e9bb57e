package xdsserver

import (
	"context"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// reservePause is the time between two passes over the reserves. It combines the changes that would each wake every sidecar.
const reservePause = time.Second

// noAnswer stands for a resource of which only the version is known. Encoding an empty message cannot fail.
var noAnswer, _ = xds.New("", &workloadpb.OnDemand{})

// heldReserve returns nil unless a stream's first request subscribes to a reserve. The result has the versions that the client
// holds, so it is sent nothing, and keeps those until keepReserves has made its own.
func heldReserve(first xds.Request) *xds.State {
	if !slices.Contains(first.Subscribe, hostload.ReserveKey) {
		return nil
	}
	var held []xds.Resource
	for name, version := range first.InitialVersions {
		if hostload.ReserveReadable(name) && version != "" && len(held) < maxRetained {
			held = append(held, xds.Resource{Name: name, Version: version, Body: noAnswer.Body})
		}
	}
	return new(xds.State{}.Apply(xds.OnDemandType, held, nil))
}

// withReserve adds a sidecar's reserve to its state.
func (c *connection) withReserve(state xds.State) xds.State {
	if c.demand.heldReserve == nil || c.id.Kind != mesh.Sidecar {
		return state
	}
	if c.waker.reserve.CompareAndSwap(nil, c.demand.heldReserve) {
		c.demand.heldReserve = &xds.State{}
		c.streams.turnover.Store(true)
	}
	return xds.Union(*c.waker.reserve.Load(), state)
}

// keepReserves renews the sidecars' reserves until ctx ends. It has its own goroutine, so that no live update waits for it.
func (s *Server) keepReserves(ctx context.Context) {
	var reserves build.Reserves
	var wakers map[mesh.ProxyID][]*waker
	fresh := map[mesh.ProxyID]bool{} // true until each stream of the sidecar has a reserve
	for backoff.Sleep(ctx, reservePause) {
		if s.streams.turnover.Swap(false) {
			wakers = s.streams.reserving()
			clear(fresh)
			for id, all := range wakers {
				fresh[id] = slices.ContainsFunc(all, func(w *waker) bool { return !w.reserved })
			}
		}
		plan := s.Plan()
		if len(wakers) == 0 || !plan.Serves() {
			reserves = build.Reserves{}
			continue
		}
		reserves.Advance(plan, time.Now(), fresh, func(id mesh.ProxyID, state xds.State) {
			fresh[id] = false
			for _, w := range wakers[id] {
				w.reserved = true
				if w.reserve.Swap(&state).Version(xds.OnDemandType) != state.Version(xds.OnDemandType) {
					w.wake()
				}
			}
		})
	}
}

// reserving returns the streams that keep a reserve.
func (s *streams) reserving() map[mesh.ProxyID][]*waker {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[mesh.ProxyID][]*waker{}
	for w := range s.open {
		if w.reserve.Load() != nil {
			out[w.id] = append(out[w.id], w)
		}
	}
	return out
}
