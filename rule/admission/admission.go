package admission

import (
	"slices"
	"strings"
)

// This file summarizes which clients a service's AuthorizationPolicies allow. An exporter publishes the summary, so that
// importers do not drain or spill traffic into a denial. It only steers traffic: the server's sidecar enforces the policies.

// Summary has one Guard for each set of policies among a service's pods. The nil Summary allows every client.
type Summary struct {
	Guards []Guard `json:"guards"`
	// MarksDenials is set if the exporter's sidecars mark a denied retry, so that the client can try elsewhere.
	MarksDenials bool `json:"marksDenials,omitempty"`
}

// Guard holds the policies of some pods.
type Guard struct {
	// Allow names the ALLOW policies. If there are any, a request needs a rule that allows it.
	Allow string `json:"allow,omitempty"`
	Rules []Rule `json:"rules,omitempty"`
}

// Rule is one source of a policy's rule.
type Rule struct {
	// Deny names the DENY or CUSTOM policy, or the RequestAuthentication. It is empty for a rule that allows.
	Deny string `json:"deny,omitempty"`
	// Clients must all match.
	Clients []Clients `json:"clients,omitempty"`
	// Condition is a hash of what else the rule matches, such as paths. It is empty if the rule matches every request.
	Condition string `json:"condition,omitempty"`
}

// Clients matches identities, which are SPIFFE IDs without the scheme.
type Clients struct {
	// Patterns are alternatives, in which * stands for any characters.
	Patterns []string `json:"patterns,omitempty"`
	// Explicit is a path that only the patterns that end in it match.
	Explicit string `json:"explicit,omitempty"`
	Not      bool   `json:"not,omitempty"`
}

func (r *Rule) matches(client string) bool {
	for _, c := range r.Clients {
		match := func(pattern string) bool {
			return glob(pattern, client) && (!strings.HasSuffix(client, c.Explicit) || strings.HasSuffix(pattern, c.Explicit))
		}
		if slices.ContainsFunc(c.Patterns, match) == c.Not {
			return false
		}
	}
	return true
}

// glob matches without backtracking, because patterns come from other clusters.
func glob(pattern, text string) bool {
	part, pattern, more := strings.Cut(pattern, "*")
	text, ok := strings.CutPrefix(text, part)
	for ok && more {
		part, pattern, more = strings.Cut(pattern, "*")
		if !more {
			return strings.HasSuffix(text, part)
		}
		_, text, ok = strings.Cut(text, part)
	}
	return ok && text == ""
}

// access is a Guard for one client.
type access struct {
	allowPolicies string
	allowed       []string // conditions
	denied        []Rule
}

func (s *Summary) accessOf(client string) []access {
	if s == nil {
		return []access{{allowed: []string{""}}}
	}
	out := make([]access, len(s.Guards))
	for i, g := range s.Guards {
		a := &out[i]
		a.allowPolicies = g.Allow
		if g.Allow == "" {
			a.allowed = []string{""}
		}
		for _, r := range g.Rules {
			switch {
			case !r.matches(client):
			case r.Deny != "":
				a.denied = append(a.denied, r)
			default:
				a.allowed = append(a.allowed, r.Condition)
			}
		}
	}
	return out
}

func (a access) denies(condition string) bool {
	return condition != unknownCondition && slices.ContainsFunc(a.denied, func(r Rule) bool { return r.Condition == condition })
}

// stricter names the policy by which a may deny a request that another access allows, or returns "".
func (a access) stricter(than access) string {
	if len(than.allowed) == 0 || than.denies("") {
		return ""
	}
	for _, r := range a.denied {
		if !than.denies(r.Condition) {
			return r.Deny
		}
	}
	lost := func(condition string) bool { return !slices.Contains(a.allowed, condition) }
	if lost("") && slices.ContainsFunc(than.allowed, lost) {
		return a.allowPolicies
	}
	return ""
}

// Denies names the policies of to that may deny a client's request which from allows. It returns "" if the client can move.
// Where policies differ between a service's pods, each set of them needs a counterpart in the other cluster.
func Denies(from, to *Summary, client string) string {
	if to == nil {
		return ""
	}
	before, after := from.accessOf(client), to.accessOf(client)
	for _, a := range after {
		if !slices.ContainsFunc(before, func(b access) bool { return a.stricter(b) == "" }) {
			return a.stricter(before[0])
		}
	}
	for _, b := range before {
		if !slices.ContainsFunc(after, func(a access) bool { return a.stricter(b) == "" }) {
			return after[0].stricter(b)
		}
	}
	return ""
}

// Admits reports whether the policies may allow a request of some client in a trust domain. s may be nil.
func (s *Summary) Admits(domain string) bool {
	some := func(pattern string) bool {
		first, _, _ := strings.Cut(pattern, "/")
		return strings.HasPrefix(pattern, "*") || glob(first, domain)
	}
	allows := func(r Rule) bool {
		return r.Deny == "" && !slices.ContainsFunc(r.Clients, func(c Clients) bool { return !c.Not && !slices.ContainsFunc(c.Patterns, some) })
	}
	deniesAll := func(r Rule) bool {
		hasExceptions := slices.ContainsFunc(r.Clients, func(c Clients) bool { return c.Not && slices.ContainsFunc(c.Patterns, some) })
		return r.Deny != "" && r.Condition == "" && !hasExceptions && r.matches(domain+Anonymous)
	}
	return s == nil || slices.ContainsFunc(s.Guards, func(g Guard) bool {
		return (g.Allow == "" || slices.ContainsFunc(g.Rules, allows)) && !slices.ContainsFunc(g.Rules, deniesAll)
	})
}

// Anonymous is the path of an identity that no policy can name.
const Anonymous = "/ns/-/sa/-"

// Key is equal for clients that match the same rules. s may be nil.
func (s *Summary) Key(client string) string {
	if s == nil {
		return ""
	}
	var key []byte
	for _, g := range s.Guards {
		for _, r := range g.Rules {
			key = append(key, '0')
			if r.matches(client) {
				key[len(key)-1] = '1'
			}
		}
	}
	return string(key)
}
