package machines

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// sweepEvery is how often connected proxies are noted, and enrollments expire.
const sweepEvery = 2 * time.Second

// presence records when machines and their workloads were last connected. It is not stored: to a new leader,
// everything was connected when it started, so an outage of the control plane never counts against a machine.
type presence struct {
	now       func() time.Time
	connected func(mesh.WorkloadName) bool

	mu        sync.Mutex           // guards the following
	started   time.Time            // zero before the first sweep
	machines  map[string]time.Time // by UID
	workloads map[mesh.WorkloadName]time.Time
}

func newPresence(now func() time.Time, connected func(mesh.WorkloadName) bool) *presence {
	return &presence{now: now, connected: connected, machines: map[string]time.Time{}, workloads: map[mesh.WorkloadName]time.Time{}}
}

func (p *presence) sawMachine(uid string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.machines[uid] = p.now()
}

// sawWorkload notes a registration, after which the proxy needs a moment to connect.
func (p *presence) sawWorkload(uid string, name mesh.WorkloadName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.machines[uid], p.workloads[name] = p.now(), p.now()
}

// sweep notes the connected proxies of the enrolled machines, and forgets all others.
func (p *presence) sweep(snapshot *world.Snapshot, enrolled map[string]bool) {
	if len(enrolled) > 0 {
		for name, w := range snapshot.Workloads.All() {
			if enrolled[w.UID] && p.connected(name) {
				p.sawWorkload(w.UID, name)
			}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	if p.started.IsZero() {
		p.started = now
	}
	maps.DeleteFunc(p.machines, func(uid string, _ time.Time) bool { return !enrolled[uid] })
	maps.DeleteFunc(p.workloads, func(_ mesh.WorkloadName, at time.Time) bool { return now.Sub(at) >= moveAfter })
}

// since returns how long ago something was last seen, at most since the start. It needs mu.
func (p *presence) since(seen time.Time) time.Duration {
	if p.started.IsZero() {
		return 0
	}
	return min(p.now().Sub(p.started), p.now().Sub(seen))
}

// isLive reports whether a workload's proxy is connected, or was within moveAfter.
func (p *presence) isLive(name mesh.WorkloadName) bool {
	connected := p.connected(name)
	p.mu.Lock()
	defer p.mu.Unlock()
	return connected || p.since(p.workloads[name]) < moveAfter
}

// isGone reports whether a machine whose enrollment can expire has been disconnected for a given time.
func (p *presence) isGone(m machine, after time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return m.ExpireAfter > 0 && !m.Held && min(p.since(p.machines[m.UID]), p.since(m.Enrolled)) >= after
}

// Run notes which machines are connected, and expires the enrollments of those that are gone, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	for logged := ""; ; {
		if err := s.sweep(ctx); err != nil && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			s.config.Log.Warn("cannot expire an enrollment", "err", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (s *Service) sweep(ctx context.Context) error {
	snapshot, current := s.config.State.Snapshot(), s.config.Store.current.Load()
	if !snapshot.Ready {
		return nil
	}
	enrolled := make(map[string]bool, len(current.Machines))
	for _, m := range current.Machines {
		enrolled[m.UID] = true
		if m.Held { // it cannot connect
			s.presence.sawMachine(m.UID)
		}
	}
	s.presence.sweep(snapshot, enrolled)
	s.currentProblems() // drops those that are over
	began := time.Now()
	for name, m := range current.Machines {
		after := time.Duration(m.ExpireAfter) * time.Second
		if !s.presence.isGone(m, after) {
			continue
		}
		// The next sweep continues, after it has noted which machines have returned.
		if err := s.expire(ctx, name, after); err != nil || time.Since(began) > sweepEvery {
			return err
		}
	}
	return nil
}

// expire removes a machine that has been disconnected for a given time. Its workloads go first, so that the next
// sweep completes an attempt that failed.
func (s *Service) expire(ctx context.Context, name string, after time.Duration) error {
	const timeout = 10 * time.Second // registrations wait meanwhile
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s.registering.Lock()
	defer s.registering.Unlock()
	m := s.config.Store.current.Load().Machines[name]
	if !s.presence.isGone(m, after) {
		return nil
	}
	entries, err := s.entries(ctx)
	if err != nil {
		return err
	}
	for _, stored := range entries[name] {
		if err := s.release(ctx, stored); err != nil {
			return err
		}
		s.shares.deleted(ctx, stored.Name)
	}
	if err := s.remove(ctx, name, m, auditExpired); err != nil {
		return fmt.Errorf("remove machine %s: %w", name, err)
	}
	s.config.Log.Info("enrollment expired", "machine", name)
	s.emit(event.Normal, reasonExpired, name, fmt.Sprintf("disconnected for %s; its enrollment and workloads were removed", after))
	return nil
}
