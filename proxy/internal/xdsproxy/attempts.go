package xdsproxy

import (
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

// gatewayAttempts is the most connection attempts that a control plane sets for another member's gateways.
const gatewayAttempts = 3

// fixAttempts makes those attempts independent of the member's addresses, because Envoy closes the connections of a filter chain
// that changes. The control plane cannot do this: its upgrade would change the chain in every running proxy.
func fixAttempts(_ *rewrite.Call, r xds.Resource) xds.Resource {
	l := &listenerv3.Listener{}
	if !strings.HasPrefix(r.Name, xdsname.EgressPrefix) || r.Body.UnmarshalTo(l) != nil {
		return r
	}
	for _, chain := range l.FilterChains {
		for _, filter := range chain.Filters {
			if proxy := (&tcpproxyv3.TcpProxy{}); filter.GetTypedConfig().UnmarshalTo(proxy) == nil && proxy.MaxConnectAttempts != nil {
				proxy.MaxConnectAttempts.Value = gatewayAttempts
				_ = anypb.MarshalFrom(filter.GetTypedConfig(), proxy, proto.MarshalOptions{Deterministic: true}) // what was decoded can be encoded
			}
		}
	}
	fixed, _ := xds.New(r.Name, l)
	return fixed
}
