package dualstack

import (
	"log/slog"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

func TestExternalHostsPreferIPv4WithoutAGlobalAddress(t *testing.T) {
	const auto, preferred, only = clusterv3.Cluster_AUTO, clusterv3.Cluster_V4_PREFERRED, clusterv3.Cluster_V4_ONLY
	for _, c := range []struct {
		why        string
		network    fakeNetwork
		sent, want clusterv3.Cluster_DnsLookupFamily
	}{
		{"unique local address", fakeNetwork{}, auto, preferred},
		{"global address", fakeNetwork{public: true}, auto, auto},
		{"IPv6 only, as with DNS64", fakeNetwork{noIPv4: true}, auto, auto},
		{"IPv4 cluster", fakeNetwork{}, only, only},
	} {
		sent := &clusterv3.Cluster{DnsLookupFamily: c.sent, TypedDnsResolverConfig: &corev3.TypedExtensionConfig{Name: string(resolver)}}
		state := xds.State{}.Apply(xds.ClusterType, []xds.Resource{proxytest.Must(xds.New("c", sent))(t)}, nil)
		adapter := newAdapter(mesh.Sidecar, slog.New(slog.DiscardHandler), &c.network)
		r, _ := rewrite.New(adapter.Steps()...).Apply(state).Get(xds.ClusterType, "c")
		got := &clusterv3.Cluster{}
		if err := r.Body.UnmarshalTo(got); err != nil || got.DnsLookupFamily != c.want {
			t.Errorf("%s: got %v, %v; want %v", c.why, got.DnsLookupFamily, err, c.want)
		}
	}
}
