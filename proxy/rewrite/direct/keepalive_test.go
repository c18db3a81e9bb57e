package direct

import (
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// A load balancer in front of a gateway drops the connections that are idle for a minute.
func TestSlotsProbeIdleConnectionsWithin20Seconds(t *testing.T) {
	for _, c := range []struct {
		why, name  string
		slots      bool
		time, want uint32 // seconds before the first probe
	}{
		{"a long time is limited", "db", true, 7200, 20},
		{"a short time stays", "db", true, 5, 5},
		{"a headless import's time is limited", xdsname.PodsPrefix + "db", false, 7200, 20},
		{"a local host keeps its time", "db", false, 7200, 7200},
	} {
		tls := proxytest.Must(anypb.New(&tlsv3.UpstreamTlsContext{AutoHostSni: c.slots}))(t)
		cluster := &clusterv3.Cluster{
			Name: c.name, ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_EDS},
			TransportSocket: &corev3.TransportSocket{ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: tls}},
			UpstreamConnectionOptions: &clusterv3.UpstreamConnectionOptions{TcpKeepalive: &corev3.TcpKeepalive{
				KeepaliveTime: wrapperspb.UInt32(c.time), KeepaliveInterval: wrapperspb.UInt32(5), KeepaliveProbes: wrapperspb.UInt32(3),
			}},
		}
		state := xds.State{}.Apply(xds.ClusterType, []xds.Resource{proxytest.Must(xds.New(c.name, cluster))(t)}, nil)
		r, _ := rewrite.New(New("client", nil).Steps()...).Apply(state).Get(xds.ClusterType, c.name)
		if err := r.Body.UnmarshalTo(cluster); err != nil {
			t.Fatal(err)
		}
		if got := cluster.GetUpstreamConnectionOptions().GetTcpKeepalive().GetKeepaliveTime().GetValue(); got != c.want {
			t.Errorf("%s: a keepalive time of %d s became %d s, want %d s", c.why, c.time, got, c.want)
		}
	}
}
