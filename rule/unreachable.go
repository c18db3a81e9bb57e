package rule

import "isthmus.dev/isthmus/mesh"

// UnreachablePolicy selects how proxies treat the endpoints of an exporting cluster whose control plane is unreachable.
type UnreachablePolicy string

// The policies. The empty one is the default: it demotes an exporter only if its gateway does not respond either.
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
		return ""
	}
	return m.Unreachable
}

// Apply reports whether the policy demotes a catalogue's endpoints, and whether it also withdraws them.
func (p UnreachablePolicy) Apply(c *mesh.Catalogue) (demoted, withdrawn bool) {
	demoted = c.Lost && p != UnreachableServe && (p != "" || !c.GatewayUp)
	return demoted, demoted && p == UnreachableWithdraw && c.Stale
}
