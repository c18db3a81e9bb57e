package rule

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// matchesAll reports whether the pattern is "*/*".
func (p Pattern) matchesAll() bool { return p.Namespace == "" && p.Host == "*" }

// PreloadsAll reports whether the Sidecar preloads every host that it shows: it lists hosts, and "*/*" is not among them.
// s may be nil.
func (s *Scope) PreloadsAll() bool {
	return s != nil && !s.Everything && !slices.ContainsFunc(s.Shown, Pattern.matchesAll)
}

// PreloadsAny reports whether the Sidecar lists any host other than "*/*". s may be nil.
func (s *Scope) PreloadsAny() bool {
	return s != nil && slices.ContainsFunc(s.Shown, func(p Pattern) bool { return !p.matchesAll() })
}

// Preloads reports whether a pattern other than "*/*" matches a host of a namespace, by any of its names. s may be nil.
func (s *Scope) Preloads(caller, namespace string, names ...mesh.Host) bool {
	return s != nil && slices.ContainsFunc(s.Shown, func(p Pattern) bool { return !p.matchesAll() && p.has(caller, namespace, names) })
}
