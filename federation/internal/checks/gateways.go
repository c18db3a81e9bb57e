package checks

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

// gatewayHandshakes limits concurrent handshakes. An address that drops packets holds one for the dialer's connect timeout.
const gatewayHandshakes = 64

// Gateways makes a verified handshake with every other member through each of its gateway addresses. Ordinary connections stop at
// the first address that works, so they do not reveal a broken one. The pairs' errors name the address. It omits the IPv6
// addresses to which this cluster has no route, if the member also has an IPv4 address.
func Gateways(ctx context.Context, dialer *tunnel.Dialer) []Pair {
	trust := dialer.Trust()
	if trust == nil {
		return nil
	}
	var pairs []Pair
	var dialers []*tunnel.Dialer
	spare := map[int]bool{} // by index in pairs
	for _, m := range trust.Members {
		if m.Name == trust.Self {
			continue
		}
		hasIPv4 := slices.ContainsFunc(m.Gateways, func(g mesh.Gateway) bool { return g.Address.Addr().Is4() })
		for _, gateway := range m.Gateways {
			spare[len(pairs)] = hasIPv4 && gateway.Address.Addr().Is6()
			pairs, dialers = append(pairs, Pair{From: trust.Self, To: m.Name}), append(dialers, dialer.Through(gateway))
		}
		if len(m.Gateways) == 0 { // the dialer explains that it has no address
			pairs, dialers = append(pairs, Pair{From: trust.Self, To: m.Name}), append(dialers, dialer)
		}
	}
	var group errgroup.Group
	group.SetLimit(gatewayHandshakes)
	for i := range pairs {
		group.Go(func() error {
			conn, err := dialers[i].Dial(ctx, pairs[i].To, mesh.ALPNSync)
			if pairs[i].Err = err; err == nil {
				_ = conn.Close() // the handshake is the result
			}
			return nil
		})
	}
	_ = group.Wait()
	var out []Pair
	for i, pair := range pairs {
		if !spare[i] || !isUnrouted(pair.Err) {
			out = append(out, pair)
		}
	}
	return out
}

// isUnrouted reports whether a connection failed because this host has no route or no address in its IP family.
func isUnrouted(err error) bool {
	return errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
}
