package admission

import (
	"encoding/json"
	"slices"
	"strings"
)

// Limits of a published summary. An importer evaluates it for each of its clients.
const (
	MaxBytes  = 16 << 10
	maxGuards = 16
	maxTerms  = 512 // rules, client lists and patterns together
)

// unknown stands for a summary that exceeds the limits or cannot be read. No client moves to it.
func unknown() *Summary {
	return &Summary{Guards: []Guard{{Rules: []Rule{{Deny: "(too large to compare)", Condition: unknownCondition}}}}}
}

// unknownCondition equals no condition, not even itself.
const unknownCondition = "?"

// Public encodes the summary for other clusters, which omits the clients of the exporter's own trust domain. s may be nil.
func (s *Summary) Public(domain string) []byte {
	if s == nil {
		return nil
	}
	local := func(pattern string) bool { return strings.HasPrefix(pattern, domain+"/") }
	out := &Summary{Guards: make([]Guard, len(s.Guards)), MarksDenials: true}
	for i, g := range s.Guards {
		out.Guards[i].Allow = g.Allow
		for _, r := range g.Rules {
			r.Clients = slices.Clone(r.Clients)
			for k, c := range r.Clients {
				r.Clients[k].Patterns = slices.DeleteFunc(slices.Clone(c.Patterns), local)
			}
			if !slices.ContainsFunc(r.Clients, func(c Clients) bool { return len(c.Patterns) == 0 && !c.Not }) {
				out.Guards[i].Rules = append(out.Guards[i].Rules, r)
			}
		}
	}
	return Decode(out.Encode()).Encode() // applies the limits
}

// Encode returns the summary as JSON, or nil if s is nil.
func (s *Summary) Encode() []byte {
	if s == nil {
		return nil
	}
	data, _ := json.Marshal(s) // strings and booleans always encode
	return data
}

// Decode reads a summary. A bad one keeps voluntary moves away, but does not invalidate the export.
func Decode(data []byte) *Summary {
	if len(data) == 0 {
		return nil
	}
	s := &Summary{}
	if len(data) > MaxBytes || json.Unmarshal(data, s) != nil || len(s.Guards) == 0 || len(s.Guards) > maxGuards {
		return unknown()
	}
	terms, names := 0, ""
	for _, g := range s.Guards {
		names += g.Allow
		for _, r := range g.Rules {
			terms, names = terms+1, names+r.Deny
			for _, c := range r.Clients {
				terms += 1 + len(c.Patterns)
			}
		}
	}
	if terms > maxTerms || strings.ContainsFunc(names, func(c rune) bool { return c < ' ' || c > '~' }) {
		return unknown()
	}
	return s
}
