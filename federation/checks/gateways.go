package checks

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// gatewayHandshakes limits concurrent handshakes. An address that drops packets holds one for the dialer's connect timeout.
const gatewayHandshakes = 64

// Gateways makes a verified handshake with every other member through each of its gateway addresses. Ordinary connections stop at
// the first address that works, so they do not reveal a broken one. The pairs' errors name the address. It omits the
// addresses of a family that this cluster cannot use, if the member also has one of the other.
func Gateways(ctx context.Context, dialer *tunnel.Dialer) []Pair {
	trust := dialer.Trust()
	if trust == nil {
		return nil
	}
	var pairs []Pair
	var dialers []*tunnel.Dialer
	host := tunnel.ThisHost()
	spare := map[int]bool{} // by index in pairs
	for _, m := range trust.Members {
		if m.Name == trust.Self {
			continue
		}
		for _, gateway := range m.Gateways {
			ipv6 := gateway.Address.Addr().Is6()
			other := slices.ContainsFunc(m.Gateways, func(g mesh.Gateway) bool { return g.Address.Addr().Is6() != ipv6 })
			spare[len(pairs)] = other && (ipv6 || host.Lacks([]mesh.Gateway{gateway}) != "")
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
		if !spare[i] || !tunnel.IsUnrouted(pair.Err) {
			out = append(out, pair)
		}
	}
	return out
}

// checkFamilies warns of the members whose gateways are all of an IP family that this cluster lacks. t has the addresses of names.
func checkFamilies(t *mesh.Trust, host tunnel.Host) []health.Check {
	if t == nil {
		return nil
	}
	var members []string
	var about []mesh.ClusterName
	var lacking string
	for _, m := range t.Members {
		if family := host.Lacks(m.Gateways); family != "" && m.Name != t.Self {
			members, about, lacking = append(members, string(m.Name)), append(about, m.Name), family
		}
	}
	if len(members) == 0 {
		return nil
	}
	return []health.Check{{
		ID: "ip-family", Status: health.Warn, Hint: tunnel.FixNoPath, Members: about, Isolates: true,
		Message: fmt.Sprintf("this cluster has no %s, so it has no path to the gateways of %s", lacking, hint.Several(members, 5)),
	}}
}
