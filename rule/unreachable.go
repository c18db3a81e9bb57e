package rule

import (
	"cmp"

	"isthmus.dev/isthmus/mesh"
)

// UnreachablePolicy selects how proxies treat the endpoints of an exporting cluster whose control plane is unreachable.
type UnreachablePolicy string

// The policies. The empty one means UnreachableDemote.
const (
	// UnreachableServe keeps the endpoints at their priority.
	UnreachableServe UnreachablePolicy = "Serve"
	// UnreachableDemote puts them behind all others.
	UnreachableDemote UnreachablePolicy = "Demote"
	// UnreachableWithdraw demotes them, and removes them once the catalogue is stale. The delay lets a control plane
	// restart without an outage.
	UnreachableWithdraw UnreachablePolicy = "Withdraw"
)

// UnreachablePolicy returns the mesh's policy, or the default. m may be nil.
func (m *Mesh) UnreachablePolicy() UnreachablePolicy {
	if m == nil {
		return UnreachableDemote
	}
	return cmp.Or(m.Unreachable, UnreachableDemote)
}

// Apply reports whether the policy demotes a catalogue's endpoints, and whether it also withdraws them.
func (p UnreachablePolicy) Apply(c *mesh.Catalogue) (demoted, withdrawn bool) {
	demoted = c.Lost && p != UnreachableServe
	return demoted, demoted && p == UnreachableWithdraw && c.Stale
}
