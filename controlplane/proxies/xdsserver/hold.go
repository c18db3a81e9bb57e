package xdsserver

import (
	"maps"
	"net/netip"
	"time"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds/hostload"
)

// holdPoll is how often Config.Hold is called while it delays a host. Not every new snapshot leads to a new plan.
const holdPoll = 20 * time.Millisecond

// release adds the newly requested keys to a demand, unless Config.Hold delays them. It returns the delayed hosts.
func (s *Server) release(d *demand, plan *build.Plan) (held []mesh.Host) {
	if len(d.requested) == 0 {
		return nil
	}
	now, snapshot := s.cfg.Now(), s.cfg.Snapshot()
	if !snapshot.Imports.Same(plan.Snapshot().Imports) {
		snapshot = plan.Snapshot() // the plan does not have the newer endpoints yet
	}
	var next *build.Demand
	for key, since := range d.requested {
		host := mesh.Host(key)
		if address, err := netip.ParseAddr(key); err == nil {
			host = snapshot.Owners.Host(address)
		}
		if since.IsZero() {
			since, d.requested[key] = now, now
		}
		if s.cfg.Hold != nil && host != "" && now.Sub(since) < hostload.Hold && s.cfg.Hold(snapshot, host) {
			held = append(held, host)
			continue
		}
		if next == nil {
			next = new(*d.current)
			next.Keys = maps.Clone(next.Keys)
		}
		next.Keys[key], d.current = true, next
		delete(d.requested, key)
	}
	if len(d.requested) == 0 {
		d.requested = nil
	}
	return held
}
