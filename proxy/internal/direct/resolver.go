package direct

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	caresv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/network/dns_resolver/cares/v3"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/xds"
)

// resolveInterval also limits the lookups of one cluster.
const resolveInterval = 10 * time.Second

// resolver finds the addresses of Istio's gateways that have DNS names, because an additional address cannot be a name.
type resolver struct {
	// The keys are the names of Envoy clusters. The values are *clusterv3.Cluster and []netip.AddrPort.
	clusters, found sync.Map
	added, changed  bell.Bell
}

// follow takes the Envoy cluster of a member's gateways.
func (r *resolver) follow(c *clusterv3.Cluster) {
	if c.GetType() != clusterv3.Cluster_STRICT_DNS {
		r.forget(xds.ClusterType, c.Name)
		return
	}
	r.clusters.Store(c.Name, c)
	r.added.Ring()
}

func (r *resolver) forget(typeURL, name string) {
	if _, known := r.clusters.Load(name); known && typeURL == xds.ClusterType {
		r.clusters.Delete(name)
		r.changed.Ring()
	}
}

func (r *resolver) addresses(cluster string) (all []netip.AddrPort) {
	if _, known := r.clusters.Load(cluster); known {
		found, _ := r.found.Load(cluster)
		all, _ = found.([]netip.AddrPort)
	}
	return all
}

func (r *resolver) run(ctx context.Context) error {
	for added := r.added.Watch(ctx); ctx.Err() == nil; {
		var again <-chan time.Time
		for name, c := range r.clusters.Range {
			// The last addresses stay while DNS is down.
			if found := resolve(ctx, c.(*clusterv3.Cluster)); len(found) > 0 && !slices.Equal(found, r.addresses(name.(string))) {
				r.found.Store(name, found)
				r.changed.Ring()
			}
			again = time.After(resolveInterval)
		}
		select {
		case <-added:
		case <-again:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// resolve queries the server that Envoy queries, which knows no virtual IPs.
func resolve(ctx context.Context, c *clusterv3.Cluster) (found []netip.AddrPort) {
	ctx, cancel := context.WithTimeout(ctx, resolveInterval)
	defer cancel()
	config := &caresv3.CaresDnsResolverConfig{}
	if c.GetTypedDnsResolverConfig().GetTypedConfig().UnmarshalTo(config) != nil || len(config.Resolvers) == 0 {
		return nil
	}
	server := config.Resolvers[0].GetSocketAddress()
	dns := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(server.GetAddress(), fmt.Sprint(server.GetPortValue())))
	}}
	for _, group := range c.GetLoadAssignment().GetEndpoints() {
		for _, e := range group.LbEndpoints {
			at := e.GetEndpoint().GetAddress().GetSocketAddress()
			name := at.GetAddress()
			if net.ParseIP(name) == nil {
				name = strings.TrimSuffix(name, ".") + "." // skips the search list
			}
			ips, _ := dns.LookupNetIP(ctx, "ip4", name) // the other names may resolve
			for _, ip := range ips {
				found = append(found, netip.AddrPortFrom(ip.Unmap(), uint16(at.GetPortValue())))
			}
		}
	}
	slices.SortFunc(found, netip.AddrPort.Compare)
	return slices.Compact(found)
}
