package xdsproxy

import (
	"testing"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	caresv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/network/dns_resolver/cares/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

func TestRelocatorMovesOnlyTheProxysOwnPorts(t *testing.T) {
	address := func(protocol corev3.SocketAddress_Protocol, ip string, port uint32) *corev3.Address {
		return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
			Protocol: protocol, Address: ip, PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: port},
		}}}
	}
	listener := func(ip string, port uint32, stats string, closed ...string) *listenerv3.Listener {
		ports := map[string]*xdsmatcherv3.Matcher_OnMatch{}
		for _, p := range closed {
			ports[p] = &xdsmatcherv3.Matcher_OnMatch{}
		}
		return &listenerv3.Listener{Address: address(corev3.SocketAddress_TCP, ip, port), StatPrefix: stats, FilterChainMatcher: &xdsmatcherv3.Matcher{
			MatcherType: &xdsmatcherv3.Matcher_MatcherTree_{MatcherTree: &xdsmatcherv3.Matcher_MatcherTree{
				TreeType: &xdsmatcherv3.Matcher_MatcherTree_ExactMatchMap{ExactMatchMap: &xdsmatcherv3.Matcher_MatcherTree_MatchMap{Map: ports}},
			}},
		}}
	}
	cluster := func(port uint32) *clusterv3.Cluster {
		resolver := &caresv3.CaresDnsResolverConfig{Resolvers: []*corev3.Address{address(corev3.SocketAddress_UDP, "127.0.0.1", port)}}
		return &clusterv3.Cluster{TypedDnsResolverConfig: &corev3.TypedExtensionConfig{TypedConfig: proxytest.Must(anypb.New(resolver))(t)}}
	}
	l, state := rewrite.New(newRelocator(MaxPortOffset).Steps()...), xds.State{}
	for _, c := range []struct {
		typeURL, name string
		in, want      proto.Message
	}{
		{xds.ListenerType, "outbound", listener("127.0.0.1", 15001, ""), listener("127.0.0.1", 16301, "127.0.0.1_15001")},
		{xds.ListenerType, "inbound", listener("0.0.0.0", 15006, ""), listener("0.0.0.0", 16306, "0.0.0.0_15006")},
		{xds.ListenerType, "inbound", listener("0.0.0.0", 15006, "", "15006"), listener("0.0.0.0", 16306, "0.0.0.0_15006", "15006", "16306")},
		{xds.ListenerType, "service", listener("240.240.0.9", 15001, ""), listener("240.240.0.9", 15001, "")},
		{xds.ClusterType, "outside", cluster(15054), cluster(16354)},
		{xds.ClusterType, "outside", cluster(53), cluster(53)},
	} {
		state = state.Apply(c.typeURL, []xds.Resource{proxytest.Must(xds.New(c.name, c.in))(t)}, nil)
		for range 2 { // the second time, nothing has changed
			r, _ := l.Apply(state).Get(c.typeURL, c.name)
			if got := proxytest.Must(r.Body.UnmarshalNew())(t); !proto.Equal(got, c.want) {
				t.Errorf("%s: got %v, want %v", c.name, got, c.want)
			}
		}
	}
	if _, ok := l.Apply(state.Apply(xds.ListenerType, nil, []string{"inbound"})).Get(xds.ListenerType, "inbound"); ok {
		t.Error("a removed listener is still served")
	}
}
