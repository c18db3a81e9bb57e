package resolve

import (
	"context"
	"fmt"
	"net/netip"

	"isthmus.dev/isthmus/mesh"
)

// Resolve returns the addresses of a gateway that may be dialled, at least one. It caches the answer for a DNS name until the
// next round of lookups, so a member that moves to the name is never without an address.
func (b *Book) Resolve(ctx context.Context, g mesh.Gateway) ([]mesh.Gateway, error) {
	loopback := b.OnLoopback()
	if g.Name != "" {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		answer, err := b.config.Lookup(ctx, g.Name)
		if err != nil {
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
