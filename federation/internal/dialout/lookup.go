package dialout

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

// LookupGateway returns the IPv4 addresses of a gateway's DNS name, or its IPv6 addresses if DNS reports that it has none.
func LookupGateway(ctx context.Context, name string) ([]netip.Addr, error) {
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", name)
	var failed *net.DNSError
	// After a timeout the name may still have IPv4 addresses, which proxies without IPv6 depend on.
	if err == nil || errors.As(err, &failed) && !failed.IsNotFound {
		return found, err
	}
	if found, err6 := net.DefaultResolver.LookupNetIP(ctx, "ip6", name); err6 == nil {
		return found, nil
	}
	return nil, err
}
