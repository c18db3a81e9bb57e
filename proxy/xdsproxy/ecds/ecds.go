// Package ecds keeps the state of a gateway's filters, such as token buckets and cached keys, across changes of its routes.
// It also keeps a gateway's listeners small, by serving their connection managers separately (managers.go).
//
// The translator puts those filters into chains in the route configuration, which Envoy rebuilds with every version. This
// package moves each chain into a slot: a filter of the listener that Envoy configures by ECDS, and that a route enables.
// A new or changed chain moves in three steps, each after Envoy has acknowledged the one before:
//
//  1. The route configuration has the chain, and leaves the slot disabled.
//  2. The slot gets the chain.
//  3. The route configuration enables the slot instead of having the chain.
//
// So filters and routes take effect together, and Envoy rejects a bad filter as part of its route configuration.
// docs/design/xds.md#filters-with-state gives the reasons.
//
// The control plane and the cache on disk know no slots. Envoy makes a slot's filters separately for TCP, for HTTP/3 and for clients
// with sidecars. The routes keep a second copy of the RateLimits' buckets, which all three share. A request needs a token from both.
//
// Rejected alternatives:
//   - Filters in the listener. A changed policy would close connections.
//   - ECDS from the control plane. Routes and filters would arrive separately. A new route could serve without a filter that Envoy
//     has rejected, and a filter could go before the DENY rule that replaces it.
//   - VHDS. Envoy rebuilds the whole route configuration for each virtual host.
//   - A route configuration for each host. Each host would have its own buckets.
package ecds

import (
	"bytes"
	"context"
	"strconv"
	"strings"
	"sync"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

// Slots rewrites the configuration of one Envoy.
type Slots struct {
	enabled bool
	changed bell.Bell

	mu     sync.Mutex // guards events
	events []event

	// Owned by the Driver's goroutine.
	managers  managers
	routes    map[string]*routes
	slots     map[string]map[string]*slot // those that Envoy has requested, by route configuration and filter
	resources xds.State                   // of the slots
	offers    int                         // numbers their versions, so that Envoy responds to each
	due       []string                    // route configurations to rewrite again
}

// routes is the last result for a route configuration.
type routes struct {
	version  string
	accepted bool
	chains   map[string][]byte // encoded FilterChainConfigPerRoute, by filter
}

type slot struct {
	chain    []byte // nil: it denies every request
	version  string
	accepted bool
}

// slotName is that of the slot's filter and of its resource. The name of a filter has no separator.
func slotName(routes, filter string) string { return filter + separator + routes }

const separator = "|"

// New returns a rewrite, which does nothing unless it is enabled.
func New(enabled bool) *Slots {
	return &Slots{enabled: enabled, routes: map[string]*routes{}, slots: map[string]map[string]*slot{}}
}

// Watch signals when the steps may give another result, as bell.Bell.Watch does.
func (s *Slots) Watch(ctx context.Context) <-chan struct{} { return s.changed.Watch(ctx) }

// Steps implements xdsproxy.Rewrite. No later step may change a route configuration, because its version identifies Envoy's response.
func (s *Slots) Steps() []rewrite.Step {
	if !s.enabled {
		return nil
	}
	return []rewrite.Step{{
		Source: s.advance,
		Prepare: func(pass *rewrite.Pass) {
			pass.Redo(xds.RouteType, s.due...)
			s.due = nil
		},
		Each: rewrite.Funcs{xds.ListenerType: rewrite.Try(withSlots), xds.RouteType: rewrite.Try(s.rewriteRoutes)},
		Forget: func(typeURL, name string) {
			if typeURL == xds.RouteType {
				delete(s.routes, name) // its slots stay, for the connections that drain
			}
		},
	}}
}

// advance applies what Envoy has sent, and adds the resources of the managers and the slots to a configuration.
func (s *Slots) advance(state xds.State) xds.State {
	s.mu.Lock()
	events := s.events
	s.events = nil
	s.mu.Unlock()
	for _, e := range events {
		s.apply(e)
	}
	return xds.Union(state, s.managers.move(state), s.resources)
}

func (s *Slots) apply(e event) {
	if e.kind == routesAccepted {
		if r := s.routes[e.name]; r != nil && r.version == e.version {
			r.accepted = true
			s.fill(e.name)
		}
		return
	}
	filter, name, _ := strings.Cut(e.name, separator)
	switch at := s.slots[name][filter]; {
	case e.kind == slotRequested && at == nil:
		if s.slots[name] == nil {
			s.slots[name] = map[string]*slot{}
		}
		s.offer(name, filter, nil)
		s.fill(name)
	case e.kind == slotAccepted && at != nil && at.version == e.version && at.chain != nil:
		at.accepted, s.due = true, append(s.due, name)
	case e.kind == slotDropped && at != nil:
		delete(s.slots[name], filter)
		if len(s.slots[name]) == 0 {
			delete(s.slots, name)
		}
		s.resources, s.due = s.resources.Apply(xds.ExtensionType, nil, []string{e.name}), append(s.due, name)
	}
}

// fill gives the slots of a route configuration its chains, if Envoy has it. It enables no slot that has another chain.
func (s *Slots) fill(name string) {
	r := s.routes[name]
	if r == nil || !r.accepted {
		return
	}
	for filter, at := range s.slots[name] {
		if !bytes.Equal(at.chain, r.chains[filter]) {
			s.offer(name, filter, r.chains[filter])
		}
	}
}

func (s *Slots) offer(routes, filter string, chain []byte) {
	s.offers++
	r := xds.Resource{Name: slotName(routes, filter), Version: strconv.Itoa(s.offers)}
	r.Body = extension(r.Name, chain)
	s.slots[routes][filter] = &slot{chain: chain, version: r.Version}
	s.resources = s.resources.Apply(xds.ExtensionType, []xds.Resource{r}, nil)
}

// holds reports whether Envoy has a chain in a slot.
func (s *Slots) holds(routes, filter string, chain []byte) bool {
	at := s.slots[routes][filter]
	return at != nil && at.accepted && bytes.Equal(at.chain, chain)
}
