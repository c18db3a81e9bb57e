package external

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

const (
	// A lookup is valid for its TTL, within these limits. A failed one is valid for maxTTL.
	minTTL, maxTTL = time.Second, 30 * time.Second
	// briefWait limits a lookup that the entry's own ports do not need. fullWait is below a resolver's usual 5 s.
	briefWait, fullWait = 500 * time.Millisecond, 4500 * time.Millisecond
	maxRetries          = 64
	// saveRest is the least time between two writes to the store.
	saveRest = time.Second
	// repairInterval is how soon the translations return after a firewall reload has removed them.
	repairInterval = 30 * time.Second
)

// Outcome is the result of a lookup.
type Outcome int

// The outcomes.
const (
	Failed  Outcome = iota // no server gave a usable response
	Missing                // the name does not exist, or has no address that the proxy can use
	Found
)

// Answer is what the upstream DNS servers know of a name.
type Answer struct {
	Outcome   Outcome
	Addresses []netip.Addr
	TTL       time.Duration
}

// Resolve returns the address that the application gets for a name of an entry, and the outcome of the name's lookup. The
// address is invalid if the application should get the upstream's response instead.
func (h *Hosts) Resolve(ctx context.Context, name string, e *Entry) (netip.Addr, Outcome) {
	h.mu.Lock()
	address, b := h.bound(name, e)
	var last binding
	if b != nil {
		last = *b
	}
	h.mu.Unlock()
	if time.Now().Before(last.expires) {
		return address, last.outcome
	}
	wait := briefWait
	if e.Resolves && !last.Real.IsValid() {
		wait = fullWait
	}
	answer := h.lookup(ctx, name, wait)
	if e.Resolves && leaveAlone(e, answer, last.Real.IsValid()) {
		return netip.Addr{}, answer.Outcome
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if answer.Outcome == Missing && e.Wildcard() {
		return e.VIP, Missing // only the entry's own ports can work
	}
	address, b = h.bind(name, e)
	if b == nil {
		return address, answer.Outcome
	}
	h.record(address, b, answer)
	if answer.Outcome == Failed {
		select {
		case h.retries <- address:
		default:
		}
	}
	return address, answer.Outcome
}

// leaveAlone reports whether a virtual IP would only harm a name that the sidecar resolves itself.
func leaveAlone(e *Entry, answer Answer, known bool) bool {
	if answer.Outcome != Found {
		return e.Wildcard() && (answer.Outcome == Missing || !known)
	}
	// Loopback traffic never reaches the sidecar, and Envoy refuses link-local addresses for a wildcard.
	return !slices.ContainsFunc(answer.Addresses, func(a netip.Addr) bool {
		local := a.IsLoopback() || e.Wildcard() && ipstack.IsLink(a)
		return !local
	})
}

// Exists reports whether the upstream DNS servers have an address for a name.
func (h *Hosts) Exists(ctx context.Context, name string) bool {
	return h.lookup(ctx, name, fullWait).Outcome == Found
}

func (h *Hosts) lookup(ctx context.Context, name string, wait time.Duration) Answer {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	answer := h.cfg.Lookup(ctx, name)
	loops := func(a netip.Addr) bool { return mesh.Virtual.Contains(ipstack.Stored(a)) }
	answer.Addresses = slices.DeleteFunc(answer.Addresses, loops)
	if answer.Outcome == Found && len(answer.Addresses) == 0 {
		answer.Outcome = Missing
	}
	return answer
}

// record notes a lookup. Without a new address the last one stays, as it would in the application's cache.
func (h *Hosts) record(address netip.Addr, b *binding, answer Answer) {
	ttl := min(max(answer.TTL, minTTL), maxTTL)
	if answer.Outcome == Failed {
		ttl = maxTTL
	}
	b.outcome, b.expires = answer.Outcome, time.Now().Add(ttl)
	if answer.Outcome != Found {
		return
	}
	moved := !slices.Contains(answer.Addresses, b.Real)
	if moved {
		b.Real = answer.Addresses[0]
		h.saveSoon()
	}
	h.translate(address, b, moved)
}

func (h *Hosts) translate(address netip.Addr, b *binding, replace bool) {
	if err := h.cfg.Translate(address, b.Real, replace); err != nil {
		h.warn.Do(func() {
			h.cfg.Log.Warn("UDP and excluded ports do not reach the host of a ServiceEntry", "host", b.Name, "err", err)
		})
	}
}

// Real returns the present address of the name at a virtual IP. It is invalid if the name has never had one.
func (h *Hosts) Real(ctx context.Context, address netip.Addr) netip.Addr {
	return h.refresh(ctx, address, false)
}

// refresh is Real. retry repeats the last lookup even if it is still valid.
func (h *Hosts) refresh(ctx context.Context, address netip.Addr, retry bool) netip.Addr {
	h.mu.Lock()
	b := h.bindings[address]
	if b == nil {
		h.mu.Unlock()
		return netip.Addr{}
	}
	last := *b
	h.mu.Unlock()
	wait := fullWait
	if last.Real.IsValid() && !retry {
		if time.Now().Before(last.expires) {
			return last.Real
		}
		wait = briefWait
	}
	answer := h.lookup(ctx, last.Name, wait)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.bindings[address] == b {
		h.record(address, b, answer)
	}
	return b.Real
}

// Run stores the names, repeats failed lookups and restores lost translations, until ctx ends.
func (h *Hosts) Run(ctx context.Context) error {
	var saving sync.WaitGroup
	defer saving.Wait()
	saving.Go(func() { h.persist(ctx) })
	ticker := time.NewTicker(repairInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case address := <-h.retries:
			h.refresh(ctx, address, true)
		case <-ticker.C:
			h.repair()
		}
	}
}

func (h *Hosts) repair() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for address, b := range h.bindings {
		if b.Real.IsValid() {
			h.translate(address, b, false)
		}
	}
}

func (h *Hosts) persist(ctx context.Context) {
	for ctx.Err() == nil || len(h.unsaved) > 0 {
		select {
		case <-h.unsaved:
			h.save()
			backoff.Sleep(ctx, saveRest)
		case <-ctx.Done():
		}
	}
}
