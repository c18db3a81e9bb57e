package dualstack

import (
	"bytes"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

// resolver is in every Envoy cluster of an external host, so no other needs decoding.
var resolver = []byte("envoy.network.dns_resolver.cares")

// preferIPv4 makes Envoy choose an external host's family as the pod's own clients would (RFC 6724). AUTO ignores the A records of
// a name with an AAAA record, and a pod without a global IPv6 address can rarely reach that.
func (a *Adapter) preferIPv4(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	if !bytes.Contains(r.Body.GetValue(), resolver) {
		return r, nil
	}
	c := &clusterv3.Cluster{}
	if err := r.Body.UnmarshalTo(c); err != nil {
		return r, err
	}
	if c.TypedDnsResolverConfig == nil || c.DnsLookupFamily != clusterv3.Cluster_AUTO || !a.network.hasIPv4() || a.network.isPublic() {
		return r, nil
	}
	c.DnsLookupFamily = clusterv3.Cluster_V4_PREFERRED
	return xds.New(r.Name, c)
}
