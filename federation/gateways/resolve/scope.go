package resolve

import (
	"errors"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// errLocal is why a gateway is ignored whose address leads to the dialler's own host or link.
var errLocal = errors.New("loopback, link-local, multicast and broadcast addresses are ignored")

// OnLoopback reports whether the federation runs on one machine, where gateways may have loopback addresses. That is so
// if the authority or this cluster has a loopback gateway, or if this cluster's own gateway name resolves to loopback.
// No other member can make it true.
func (b *Book) OnLoopback() bool {
	t := b.config.Trust()
	b.mu.Lock()
	defer b.mu.Unlock()
	return t != nil && onLoopback(t, b.found)
}

func onLoopback(t *mesh.Trust, found map[string][]netip.Addr) bool {
	for _, m := range t.Members {
		self := m.Name == t.Self
		for _, g := range m.Gateways {
			if (self || m.Authority) && g.IsLoopback() || self && slices.ContainsFunc(found[g.Name], netip.Addr.IsLoopback) {
				return true
			}
		}
	}
	return false
}

// isLocal reports whether g is given as an address that must not be dialled.
func isLocal(g mesh.Gateway, allowLoopback bool) bool {
	return g.Name == "" && !mesh.IsRemoteAddress(g.Address.Addr(), allowLoopback)
}

// addIgnored adds the gateways of other members that are ignored because of their address.
func addIgnored(failed map[string]error, t *mesh.Trust, allowLoopback bool) {
	for _, m := range t.Members {
		for _, g := range m.Gateways {
			if m.Name != t.Self && isLocal(g, allowLoopback) {
				failed[g.String()] = errLocal
			}
		}
	}
}
