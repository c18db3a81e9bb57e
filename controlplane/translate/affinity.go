package translate

import (
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"

	"isthmus.dev/isthmus/rule"
)

// clientIPAffinity is the load balancing of a service with sessionAffinity: ClientIP. Ring hash needs a sixtieth of the entries of
// Maglev's default table.
var clientIPAffinity = func() *rule.Part {
	ring := rule.Encode(&clusterv3.Cluster{LbPolicy: clusterv3.Cluster_RING_HASH})
	return &rule.Part{
		HTTP: ring, TCP: ring, KeepsLocality: true,
		Route: rule.Encode(&routev3.RouteAction{HashPolicy: []*routev3.RouteAction_HashPolicy{{
			PolicySpecifier: &routev3.RouteAction_HashPolicy_ConnectionProperties_{
				ConnectionProperties: &routev3.RouteAction_HashPolicy_ConnectionProperties{SourceIp: true},
			},
		}}}),
		Proxy: rule.Encode(&tcpproxyv3.TcpProxy{HashPolicy: []*typev3.HashPolicy{{
			PolicySpecifier: &typev3.HashPolicy_SourceIp_{SourceIp: &typev3.HashPolicy_SourceIp{}},
		}}}),
	}
}()
