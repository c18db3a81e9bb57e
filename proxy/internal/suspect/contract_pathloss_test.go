package suspect

import (
	"fmt"
	"net/netip"
	"testing"

	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/internal/tcpkeepalive"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/bootstrap"
	"isthmus.dev/isthmus/proxy/internal/pathloss"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
)

// tunedGateways leads to west with a keepalive of 30 s.
const tunedGateways = "gateway|west|keepalive-20-10-1"

// withTunedDatabase adds a headless import from west, whose DestinationRule sets that keepalive.
func withTunedDatabase(state xds.State) xds.State {
	db, options := mesh.ServiceName{Namespace: "shop", Name: "db"}, resilience.KeptAlive()
	options.TcpKeepalive.KeepaliveProbes.Value = 1
	policy := &rule.Policy{Host: db.ClusterSetHost()}
	policy.Object.Namespace = db.Namespace
	policy.Settings.Pool = &rule.Part{OwnKeepalive: true, TCP: rule.Encode(&clusterv3.Cluster{UpstreamConnectionOptions: options})}
	rules := &rule.Set{Policies: []rule.Written[rule.Policy]{{Under: policy.Host, Rule: policy}}}
	h := &translate.Host{
		Host: rule.Host{Name: policy.Host, Service: db, Rules: rules}, Ports: []mesh.Port{{Number: 5432, Protocol: mesh.TCP}},
		Pods: []translate.Pod{{Cluster: "west", Hostname: "db-0", Address: netip.MustParseAddr("240.0.0.9"), Ports: map[uint32]uint32{5432: 1}}},
	}
	return state.Apply(xds.ClusterType, translate.RemotePods(h, h.For("shop"))[xds.ClusterType], nil)
}

func followsHeadlessKeepalive(t *testing.T, s *sidecar) {
	driver := rewrite.New((&pathloss.Gateways{}).Steps()...)
	for _, c := range []struct {
		state xds.State
		want  string
	}{
		{s.sent, "1 []"},
		{withTunedDatabase(s.sent), "2 [.outbound_.5432_._.db.shop.svc.clusterset.local]"},
		{s.sent, "2 []"}, // the chain may still have connections
	} {
		served := driver.Apply(c.state)
		r, _ := served.Get(xds.ListenerType, translate.EgressName("west"))
		var suffixes []string
		for _, m := range within[*matcherv3.StringMatcher](r) {
			suffixes = append(suffixes, m.GetSuffix())
		}
		if got := fmt.Sprint(len(within[*listenerv3.FilterChain](r)), suffixes); got != c.want {
			t.Errorf("the number of filter chains and the matched SNI names are %s, want %s", got, c.want)
		}
		if missing := dangling(served, dangling(c.state)...); len(missing) > 0 {
			t.Errorf("the configuration lacks %q", missing)
		}
	}
}

func limitsLostPaths(t *testing.T, s *sidecar) {
	if got := tcpkeepalive.Limit(resilience.TCPKeepalive()); got != tcpkeepalive.Default {
		t.Errorf("the default keepalive has the limit %v, want %v", got, tcpkeepalive.Default)
	}
	state := rewritten(&pathloss.Gateways{}, withTunedDatabase(s.sent))
	recent, old := pathloss.Options{CapsRTO: true}, pathloss.Options{}
	for _, c := range []struct {
		options             pathloss.Options
		typeURL, name, want string
	}{
		{recent, xds.ListenerType, mesh.InboundListener, "44=8125 "},
		{recent, xds.ClusterType, "gateway|west", "44=8125 "},
		{recent, xds.ClusterType, tunedGateways, "44=1875 "},
		{pathloss.Options{CapsRTO: true, Marked: true}, xds.ClusterType, translate.Passthrough, fmt.Sprintf("36=%d 44=8125 ", bootstrap.Mark)},
		{old, xds.ListenerType, mesh.InboundListener, ""},
		{old, xds.ClusterType, "gateway|west", ""}, // TCP_USER_TIMEOUT would cut a reader that pauses
		{old, xds.ClusterType, tunedGateways, "18=30000 "},
	} {
		r, _ := rewritten(c.options, state).Get(c.typeURL, c.name)
		got := ""
		for _, o := range within[*corev3.SocketOption](r) {
			got += fmt.Sprintf("%d=%d ", o.Name, o.GetIntValue())
		}
		if got != c.want {
			t.Errorf("with %+v, %s has the socket options %q, want %q", c.options, c.name, got, c.want)
		}
	}
}
