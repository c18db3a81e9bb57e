package suspect

import (
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/proxy/internal/proxytest"
	"isthmus.dev/isthmus/proxy/internal/upstreamlimit"
	"isthmus.dev/isthmus/proxy/internal/websocket"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/test/meshtest"
	"isthmus.dev/isthmus/xds"
)

func limitsUpstreams(t *testing.T, s *sidecar) {
	const application, none = "inbound|8080||", resilience.Unlimited
	server := proxytest.Must(s.east.Connect(t.Context(), meshtest.ProxyConfig{Namespace: "shop", Instance: "ratings-1"}))(t)
	inbound := server.Wait("an inbound port", func(state xds.State) bool { return len(of(state, xds.ClusterType, "inbound|")) > 0 })
	var twins websocket.Twins
	limited := translate.PartName("outbound|8080||"+ratingsHost, "west")
	twins.Observe(xds.Request{TypeURL: xds.ClusterType, Subscribe: []string{twinPrefix + limited}})
	limiter := upstreamlimit.New(1000)
	for _, c := range []struct {
		why, cluster          string
		state                 xds.State
		connections, requests uint32
	}{
		{"each stream takes a connection", application, inbound, 1016, 1000},
		{"half remains for a failover", translate.GatewayClusterName("west"), s.served, 516, none},
		{"requests share connections", "outbound|8080|east|" + reviewsHost, s.served, none, none},
		{"a rule's lower limit stays", limited, s.served, 8, none},
		{"dedicated WebSockets stay below a gateway's limit", twinPrefix + limited, rewritten(&twins, s.sent), 8, 438},
	} {
		r, _ := rewritten(limiter, c.state).Get(xds.ClusterType, c.cluster)
		got := within[*clusterv3.CircuitBreakers_Thresholds](r)
		if len(got) != 1 || got[0].MaxConnections.GetValue() != c.connections || got[0].MaxRequests.GetValue() != c.requests {
			t.Errorf("%s has the limits %v, want %d connections and %d requests: %s", c.cluster, got, c.connections, c.requests, c.why)
		}
	}
}
