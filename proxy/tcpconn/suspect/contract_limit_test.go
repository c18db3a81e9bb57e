//go:build integration

package suspect

import (
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite/upstreamlimit"
	"isthmus.dev/isthmus/proxy/rewrite/websocket"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/tuning"
)

func limitsUpstreams(t *testing.T, s *sidecar) {
	const application, none = "inbound|8080||", resilience.Unlimited
	server := proxytest.Must(s.east.Connect(t.Context(), meshtest.ProxyConfig{Namespace: "shop", Instance: "ratings-1"}))(t)
	inbound := server.Wait("an inbound port", func(state xds.State) bool { return len(of(state, xds.ClusterType, "inbound|")) > 0 })
	var twins websocket.Twins
	limited := translate.PartName("outbound|8080||"+ratingsHost, "west")
	twins.Observe(xds.Request{TypeURL: xds.ClusterType, Subscribe: []string{twinPrefix + limited}})
	limiter := upstreamlimit.New(1000, 0)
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

func narrowsWindows(t *testing.T, _ *sidecar) {
	const mib, local, mixed, wide = 1 << 20, tuning.LocalWindow, tuning.MeshWindow, tuning.WideWindow
	service, port := mesh.ServiceName{Namespace: "shop", Name: "files"}, mesh.Port{Number: 80, Protocol: mesh.HTTP}
	here := translate.Exporter{Cluster: "east", Local: &mesh.Service{Name: service, Ports: []mesh.Port{port}}, Backends: &mesh.Backends{}}
	there := translate.Exporter{Cluster: "west", Remote: &mesh.ExportedService{Name: service, Ports: []mesh.Port{port}}}
	for _, c := range []struct {
		why       string
		exporters []translate.Exporter
		requested bool
		memory    uint64
		want      uint32
	}{
		{"the pod's own cluster", []translate.Exporter{here}, false, 0, local},
		{"that and another", []translate.Exporter{here, there}, false, 0, mixed},
		{"another cluster", []translate.Exporter{there}, false, 0, wide},
		{"the injector's default limit", []translate.Exporter{there}, false, 256 * mib, local},
		{"a larger limit", []translate.Exporter{there}, false, 1024 * mib, 2 * mib},
		{"a rule requests it", []translate.Exporter{here}, true, 256 * mib, wide},
	} {
		h := &translate.Host{
			Host:  rule.Host{Name: service.ClusterSetHost(), Service: service, Rules: &rule.Set{}},
			Self:  translate.Self{Cluster: "east", Federation: "example.test"},
			Ports: []mesh.Port{port}, Exporters: c.exporters,
		}
		policy := &rule.Policy{Origin: rule.Origin{Object: mesh.ObjectName{Namespace: "shop"}}, Host: h.Name, WideWindow: c.requested}
		h.Rules.Policies = []rule.Written[rule.Policy]{{Under: h.Name, Rule: policy}}
		state := xds.State{}.Apply(xds.ClusterType, translate.Clusters(h, port, "", h.For("shop")), nil)
		got := everywhere[*corev3.Http2ProtocolOptions](rewritten(upstreamlimit.New(1000, c.memory), state), xds.ClusterType)
		if len(got) != 1 || got[0].InitialStreamWindowSize.GetValue() != c.want {
			t.Errorf("%s: the options are %v, want a window of %d bytes", c.why, got, c.want)
		}
	}
}
