package rule

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// Audience are the namespaces whose callers a rule is for, sorted; nil: all. A rule that is not for all stays in its cluster.
type Audience []string

// Has tells whether callers of a namespace are among them; the empty one is any that no rule names.
func (a Audience) Has(namespace string) bool {
	return a == nil || slices.ContainsFunc(a, func(to string) bool { return mesh.InNamespace(namespace, to) })
}
