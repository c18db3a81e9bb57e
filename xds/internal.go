package xds

import (
	"bytes"

	"google.golang.org/protobuf/proto"
)

// Endpoints can name an internal listener, which reverses the usual order of types. If a client lacks such a listener, an
// authoritative Session sends it before the other listeners, and before the updates of clusters in use that would lead to it.
// New clusters do not wait: the listener needs its own, and nothing is routed to the others yet.

// isInternalListener reports whether a message is an Envoy listener that only endpoints can reach.
func isInternalListener(body proto.Message) bool {
	m := body.ProtoReflect()
	return m.Descriptor().Name() == "Listener" && m.Has(m.Descriptor().Fields().ByName("internal_listener"))
}

// expect notes an internal listener that a client lacks. One that is getting its first configuration has no traffic to protect.
func (s *Session) expect(sub *subscription, r Resource) {
	if !r.internal || !s.cfg.Authoritative || sub.owes || sub.known.loading() {
		return
	}
	if s.expected == nil {
		s.expected = map[string]int{}
	}
	if _, already := s.expected[r.Name]; !already {
		s.expected[r.Name] = 0
	}
}

// settleExpected forgets the internal listeners that the client has responded to, or that it is no longer to get.
func (s *Session) settleExpected() {
	listeners := s.subs[ListenerType]
	for name := range s.expected {
		_, waits := listeners.dirty[name]
		if f := listeners.inFlight; !waits && f != nil {
			waits = f.has(name)
		}
		if !waits && listeners.suspect[name] == "" {
			delete(s.expected, name)
		}
	}
}

// held reports whether a resource that is due waits for an internal listener.
func (s *Session) held(sub *subscription, name string) bool {
	// A returning client reports its clusters and endpoints before its listeners.
	unknown := s.young > 0 && s.cfg.Authoritative && s.subs[ListenerType] == nil
	if len(s.expected) == 0 && !unknown {
		return false
	}
	if sub.typeURL == ListenerType {
		_, expected := s.expected[name]
		return !expected
	}
	if version, _ := sub.known.get(name); version == "" || sub.typeURL != ClusterType && sub.typeURL != EndpointType {
		return false
	}
	if unknown {
		return s.hasInternalListener()
	}
	if sub.composite(name) {
		return true
	}
	endpoints, _ := s.state.Get(EndpointType, name)
	for listener := range s.expected {
		if bytes.Contains(endpoints.Body.GetValue(), []byte(listener)) {
			return true
		}
	}
	return false
}

func (s *Session) hasInternalListener() bool {
	for r := range s.state.All(ListenerType) {
		if r.internal {
			return true
		}
	}
	return false
}

// onlyHeld reports whether the client has all clusters except those that wait for an internal listener.
func (s *Session) onlyHeld(sub *subscription) bool {
	if len(s.expected) == 0 || sub.typeURL != ClusterType {
		return false
	}
	if sub.inFlight != nil || len(sub.retry)+len(sub.absent) > 0 || sub.known.loading() {
		return false
	}
	for name := range sub.dirty {
		if !s.held(sub, name) {
			return false
		}
	}
	return true
}
