package addresses

import (
	"cmp"
	"fmt"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Checks reports the addresses that differ from the federation document. It returns nothing if there are none.
func (s *Service) Checks() []health.Check {
	doc := s.table.document()
	if doc == nil {
		return nil
	}
	var out []health.Check
	if err := s.Pending(); err != nil {
		out = append(out, health.Check{
			ID: "gateway-published", Status: health.Warn,
			Message: "the federation document does not list this cluster's new gateway addresses yet: " + oneLine(err),
			Hint:    cmp.Or(hint.Of(err), "bring the authority cluster online; this cluster retries by itself"),
		})
	}
	var overrides, silent []string
	var about []mesh.ClusterName
	var failure error
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range doc.Members {
		m := &doc.Members[i]
		e, _ := s.table.entry(doc, m)
		p := s.peers[m.Name]
		switch {
		case e.Source == override:
			overrides = append(overrides, fmt.Sprintf("%s (%s)", m.Name, e.Gateways))
		case p != nil && p.failure != nil && p.announced.current(doc, m) && join(p.announced.gateways) != s.table.inUse(doc, m):
			silent, about, failure = append(silent, string(m.Name)), append(about, m.Name), cmp.Or(failure, p.failure)
		}
	}
	if len(silent) > 0 {
		out = append(out, health.Check{
			ID: "gateway-announced", Status: health.Warn, Members: about, Isolates: true,
			Message: fmt.Sprintf("announced gateway addresses of %s do not respond and are not in use: %s", hint.Several(silent, 3),
				oneLine(failure)),
			Hint: "check that cluster's load balancer and firewall, or correct its address there with: isthmus cluster set-gateway HOST:PORT",
		})
	}
	if len(overrides) > 0 {
		out = append(out, health.Check{
			ID: "gateway-overrides", Status: health.OK, Message: "set-gateway --for overrides the addresses of " + hint.Several(overrides, 3),
		})
	}
	return out
}

func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }
