package tunnel

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

// LookupGateway returns the addresses of a gateway's DNS name in one IP family: this host's, or the other if DNS reports none.
// A host with both uses IPv4.
func LookupGateway(ctx context.Context, name string) ([]netip.Addr, error) {
	return ThisHost().lookup(ctx, net.DefaultResolver.LookupNetIP, name)
}

type resolver func(ctx context.Context, network, name string) ([]netip.Addr, error)

func (h Host) lookup(ctx context.Context, resolve resolver, name string) ([]netip.Addr, error) {
	first, second := "ip4", "ip6"
	if h.prefersIPv6() {
		first, second = second, first
	}
	found, err := resolve(ctx, first, name)
	var failed *net.DNSError
	// After a timeout the name may still have addresses of the first family, which proxies without the second depend on.
	if err == nil || errors.As(err, &failed) && !failed.IsNotFound {
		return found, err
	}
	if found, other := resolve(ctx, second, name); other == nil {
		return found, nil
	}
	return nil, err
}
