package view

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/health"
)

// Road is all calls from one place of the map to another, or within one. A place is a cluster by its name, a region as "region/NAME", or a
// service as "CLUSTER/NAMESPACE/NAME".
type Road struct {
	From     string   `json:"from"`
	To       string   `json:"to"`
	Requests uint64   `json:"requests"`
	RPS      float64  `json:"rps"`
	Errors   uint64   `json:"errors"`
	Lost     *uint64  `json:"lost"` // attempts that no server has seen
	P99Ms    *float64 `json:"p99Ms"`
	Health   Health   `json:"health"`
	// What each end has counted, and how many of them failed there.
	Attempts *uint64 `json:"attempts"`
	Received *uint64 `json:"received"`
	Refused  *uint64 `json:"refused"` // errors that servers have answered with
	Where    Where   `json:"where"`
	Denials
	Sessions
}

// Where is what part of the way failing calls did not get over.
type Where string

// The values of Where.
const (
	Nowhere   Where = ""
	AtServer  Where = "atServer"  // it was reached, and answered with an error
	AtLink    Where = "atLink"    // the whole cluster does not answer
	AtGateway Where = "atGateway" // this cluster's gateway was reached, and found no server
	Between   Where = "between"   // of a network, a gateway and a certificate nobody tells which
)

// stretch is a road while it is added up.
type stretch struct {
	from, to                     string
	calls                        health.Calls
	attempts, received, refused  uint64
	lost                         *uint64
	byCallers, byServers, misses bool // misses: the gateway that leads to it found no server
	stale                        bool // an end is unreachable
}

// network adds up edges between places.
type network map[[2]string]*stretch

func (n network) add(from, to string, e *adminpb.Edge) *stretch {
	k := [2]string{from, to}
	s := n[k]
	if s == nil {
		s = &stretch{from: from, to: to}
		n[k] = s
	}
	if c := e.GetCallers(); c != nil {
		s.byCallers = true
		s.attempts += c.GetAttempts()
	}
	if c := e.GetServers(); c != nil {
		s.byServers = true
		s.received += c.GetNumber()
		s.refused += c.GetErrors()
	}
	s.calls.Add(new(adminjson.CallsOfEdge(e)))
	if e.Lost != nil {
		if s.lost == nil {
			s.lost = new(uint64)
		}
		*s.lost += e.GetLost()
	}
	return s
}

// roads are the busiest so many with as many more that are not well, by name, and how many there are besides. gone tells whether a place does not answer.
func (n network) roads(most int, gone func(place string) bool) (out []Road, rest int) {
	out = []Road{}
	for _, s := range n {
		out = append(out, s.road(gone))
	}
	if len(out) > most {
		slices.SortFunc(out, func(a, b Road) int { return cmp.Or(cmp.Compare(b.Requests+b.Open, a.Requests+a.Open), a.compare(&b)) })
		kept := out[:most:most]
		for _, r := range out[most:] {
			if r.Health != Well && len(kept) < 2*most {
				kept = append(kept, r)
			}
		}
		out, rest = kept, len(out)-len(kept)
	}
	slices.SortFunc(out, func(a, b Road) int { return a.compare(&b) })
	return out, rest
}

func (r *Road) compare(o *Road) int {
	return cmp.Or(cmp.Compare(r.From, o.From), cmp.Compare(r.To, o.To))
}

func (s *stretch) road(gone func(string) bool) Road {
	c := shown(&s.calls)
	r := Road{
		From: s.from, To: s.to, Requests: *c.Requests, RPS: *c.RPS, Errors: *c.Errors, Lost: s.lost, P99Ms: cmp.Or(c.ClientP99Ms, c.P99Ms),
		Health: Health(s.calls.State()), Denials: c.Denials, Sessions: c.Sessions,
	}
	if s.stale {
		r.Health = worst(r.Health, Stale)
	}
	if s.byCallers {
		r.Attempts = &s.attempts
	}
	if s.byServers {
		r.Received, r.Refused = &s.received, &s.refused
	}
	lost := s.lost != nil && *s.lost > 0
	switch {
	case !lost && r.Errors == 0:
	case lost && gone(s.to):
		r.Where = AtLink
	case lost && s.misses:
		r.Where = AtGateway
	case !lost && s.byServers && s.refused > 0:
		r.Where = AtServer
	case lost || s.byServers:
		r.Where = Between
	}
	return r
}
