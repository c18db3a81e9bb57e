package hubrelay

import (
	"time"

	"isthmus.dev/isthmus/mesh"
)

// settle is how long a connection must be missing to count. It outlasts the longest pause between two dials.
const settle = 8 * time.Second

// OneWay lists the members with which only one side can open a connection, although both list a gateway for it.
type OneWay struct {
	// Outbound are the members that this cluster dials, and that do not dial it.
	Outbound []mesh.ClusterName
	// Inbound are the members that dial this cluster, and that it cannot dial.
	Inbound []Failure
	// Isolated is set if there are Outbound members, and no member at all dials this cluster.
	Isolated bool
}

// Failure is why this cluster cannot dial a member.
type Failure struct {
	Member mesh.ClusterName
	Err    error
}

// OneWay returns the current state, in the order of the federation document.
func (s *Service) OneWay(now time.Time) (out OneWay) {
	trust := s.config.Trust()
	if trust == nil {
		return out
	}
	listed, dialled := s.hasGateway(trust.Self), false
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range trust.Members {
		m := &trust.Members[i]
		p := s.peers[m.Name]
		if p == nil {
			continue
		}
		dialled = dialled || p.inbound > 0
		switch {
		case now.Sub(p.inboundChanged) < settle:
		case p.inbound == 0 && p.outbound != nil && listed && now.Sub(p.outboundSince) >= settle:
			if s.config.Mutual == nil || s.config.Mutual(m.Name) {
				out.Outbound = append(out.Outbound, m.Name)
			}
		case p.inbound > 0 && p.outbound == nil && len(m.Gateways) > 0 && p.failure != nil && now.Sub(p.failingSince) >= settle:
			out.Inbound = append(out.Inbound, Failure{m.Name, p.failure})
		}
	}
	out.Isolated = len(out.Outbound) > 0 && !dialled
	return out
}
