package ecds

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

type eventKind uint8

const (
	routesAccepted eventKind = iota
	slotRequested
	slotAccepted
	slotDropped
)

// event is something that Envoy has sent about a resource. Only an acceptance has a version.
type event struct {
	kind          eventKind
	name, version string
}

// Stream follows one xDS stream of Envoy. It belongs to that stream's goroutine.
type Stream struct {
	slots *Slots
	sent  map[string]xds.Response // the response that awaits its verdict, by type
	// rejected are the slots' versions in a rejected response. Envoy acknowledges one that is sent again, without applying it.
	rejected map[string]string
}

// Stream starts to follow a stream.
func (s *Slots) Stream() *Stream {
	return &Stream{slots: s, sent: map[string]xds.Response{}, rejected: map[string]string{}}
}

// Sent notes a response to Envoy.
func (s *Stream) Sent(r xds.Response) {
	if s.slots.enabled && (r.TypeURL == xds.RouteType || r.TypeURL == xds.ExtensionType) {
		s.sent[r.TypeURL] = r
	}
}

// Asked notes a request of Envoy.
func (s *Stream) Asked(request xds.Request) {
	events := s.verdicts(request)
	if request.TypeURL == xds.ExtensionType {
		for _, name := range request.Subscribe {
			events = append(events, event{kind: slotRequested, name: name})
		}
		for _, name := range request.Unsubscribe {
			events = append(events, event{kind: slotDropped, name: name})
		}
	}
	events = slices.DeleteFunc(events, func(e event) bool { return strings.HasPrefix(e.name, xdsname.ManagerPrefix) })
	if len(events) == 0 || !s.slots.enabled {
		return
	}
	s.slots.mu.Lock()
	defer s.slots.mu.Unlock()
	s.slots.events = append(s.slots.events, events...)
	s.slots.changed.Ring()
}

// verdicts returns an event for each resource that a request accepts.
func (s *Stream) verdicts(request xds.Request) (events []event) {
	response := s.sent[request.TypeURL]
	if response.Nonce != request.Nonce {
		return nil
	}
	delete(s.sent, request.TypeURL)
	for _, r := range response.Resources {
		switch accepted := request.Nack == ""; {
		case request.TypeURL == xds.RouteType && accepted:
			events = append(events, event{routesAccepted, r.Name, r.Version})
		case request.TypeURL == xds.RouteType:
		case !accepted:
			s.rejected[r.Name] = r.Version
		case s.rejected[r.Name] != r.Version:
			events = append(events, event{slotAccepted, r.Name, r.Version})
		}
	}
	return events
}
