package rule

import (
	"cmp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// IsWildcard reports whether a rule's host stands for every name with some suffix: "*", "*.local" or "*-api.example.com".
func IsWildcard(host mesh.Host) bool { return strings.HasPrefix(string(host), "*") }

// Covers reports whether a rule that is written for a name or a wildcard can apply to a host. Whatever covers a service's
// cluster.local name also covers its clusterset.local name.
func Covers(written, host mesh.Host) bool {
	_, ok := fitOf(written, NamesOf(host))
	return ok
}

// NamesOf returns the names by which rules can refer to a host, the host itself first.
func NamesOf(host mesh.Host) []mesh.Host {
	if service, set, ok := mesh.ParseHost(host); ok && set {
		return []mesh.Host{host, service.LocalHost()}
	}
	return []mesh.Host{host}
}

// fit is how closely a rule's host describes the host that is called.
type fit struct {
	// open is 0 for an exact name. For a wildcard it grows with the part of the name that "*" stands for, so that
	// *.shop.svc.cluster.local is more specific than *.svc.clusterset.local.
	open int
	// alias is set if the rule reaches a clusterset.local name only through the service's cluster.local name.
	alias bool
}

// fitOf compares a rule's host with the [NamesOf] a host.
func fitOf(written mesh.Host, names []mesh.Host) (fit, bool) {
	for i, name := range names {
		if name == written {
			return fit{alias: i > 0}, true
		}
		if within(name, written) {
			return fit{open: len(name) - len(written) + 2, alias: i > 0}, true
		}
	}
	return fit{}, false
}

// precedence orders the rules that compete for a host: the most specific host, then the lowest level, then a rule for the
// called name before one for its alias.
type precedence struct {
	fit
	level int
}

func (p precedence) compare(o precedence) int {
	if c := cmp.Or(cmp.Compare(p.open, o.open), cmp.Compare(p.level, o.level)); c != 0 || p.alias == o.alias {
		return c
	}
	if p.alias {
		return 1
	}
	return -1
}

// strongest collects the rules with the best precedence, in the order in which they are offered.
type strongest[R any] struct {
	rules []R
	precedence
}

func (s *strongest[R]) offer(r R, p precedence) {
	switch c := p.compare(s.precedence); {
	case len(s.rules) == 0 || c < 0:
		s.rules, s.precedence = append(s.rules[:0], r), p
	case c == 0:
		s.rules = append(s.rules, r)
	}
}

// Union returns the rules of several sets as one; nil if there are none. A single set is returned as it is.
func Union(sets ...*Set) *Set {
	switch len(sets) {
	case 0:
		return nil
	case 1:
		return sets[0]
	}
	out := &Set{}
	for _, s := range sets {
		out.Traffic, out.Policies = append(out.Traffic, s.Traffic...), append(out.Policies, s.Policies...)
	}
	sortWritten(out.Traffic, (*Traffic).Claim)
	sortWritten(out.Policies, (*Policy).Claim)
	out.MergeAttached()
	return out
}

func sortWritten[R any](list []Written[R], claim func(*R) mesh.Claim) {
	slices.SortFunc(list, func(a, b Written[R]) int {
		return cmp.Or(mesh.CompareClaims("", claim(a.Rule), claim(b.Rule)), cmp.Compare(a.Under, b.Under))
	})
}

// Same reports whether two sets hold the same rules. Either may be nil.
func (s *Set) Same(o *Set) bool {
	if s == nil || o == nil || s == o {
		return s == o
	}
	return slices.Equal(s.Traffic, o.Traffic) && slices.Equal(s.Policies, o.Policies)
}
