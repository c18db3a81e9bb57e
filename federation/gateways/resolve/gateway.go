package resolve

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"isthmus.dev/isthmus/internal/httpsproxy"
	"isthmus.dev/isthmus/mesh"
)

// Resolve returns the addresses of a gateway that may be dialled, at least one. It caches the answer for a DNS name until the
// next round of lookups, so a member that moves to the name is never without an address. A name that only the HTTP proxy can
// resolve is returned as it is.
func (b *Book) Resolve(ctx context.Context, g mesh.Gateway) ([]mesh.Gateway, error) {
	loopback := b.OnLoopback()
	if g.Name != "" {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		answer, err := b.config.Lookup(ctx, g.Name)
		if err != nil && httpsproxy.Proxied(g.String()) {
			return []mesh.Gateway{g}, nil
		} else if err != nil {
			return nil, err
		}
		if answer = usable(answer, loopback); len(answer) == 0 {
			return nil, fmt.Errorf("the name has no usable gateway address: %w", errLocal)
		}
		b.note(g.Name, answer, nil)
		return addressed([]mesh.Gateway{g}, map[string][]netip.Addr{g.Name: answer}, loopback), nil
	}
	if isLocal(g, loopback) {
		return nil, errLocal
	}
	return []mesh.Gateway{g}, nil
}

// Unresolved returns the gateways of a member that are left to the HTTP proxy, because this cluster's DNS has no address for
// their names. A name that it resolves to an address which must not be dialled is not among them.
func (b *Book) Unresolved(member mesh.ClusterName) (out []mesh.Gateway) {
	t := b.config.Trust()
	b.mu.Lock()
	defer b.mu.Unlock()
	if t == nil || len(b.failed) == 0 {
		return nil
	}
	m, ok := t.Member(member)
	if !ok {
		return nil
	}
	for _, g := range m.Gateways {
		if err := b.failed[g.Name]; err != nil && !errors.Is(err, errLocal) && len(b.found[g.Name]) == 0 && httpsproxy.Proxied(g.String()) {
			out = append(out, g)
		}
	}
	return out
}
