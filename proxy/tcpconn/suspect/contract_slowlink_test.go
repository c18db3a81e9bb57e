//go:build integration

package suspect

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/tuning"
	"isthmus.dev/isthmus/xds/xdsname"
)

// pingTimeouts are by the name of the Envoy cluster.
func pingTimeouts(state xds.State) map[string]time.Duration {
	all := map[string]time.Duration{}
	for r := range state.All(xds.ClusterType) {
		for _, k := range within[*corev3.KeepaliveSettings](r) {
			all[r.Name] = k.Timeout.AsDuration()
		}
	}
	return all
}

func raisesPingTimeout(t *testing.T, s *sidecar) {
	driver := rewrite.New(New(Config{Reset: "unused", Log: quiet}).Steps()...)
	sent, want := pingTimeouts(s.sent), pingTimeouts(s.sent)
	var raised []string
	for name, timeout := range sent {
		if timeout == tuning.RemotePingTimeout && strings.Contains(name, reviewsHost) { // ratings has dedicated WebSockets
			want[name], raised = tuning.SlowPingTimeout, append(raised, name)
		}
	}
	if len(raised) == 0 || !slices.Contains(slices.Collect(maps.Values(want)), tuning.RemotePingTimeout) {
		t.Fatalf("the timeouts %v lack one to raise, or one to leave", sent)
	}
	// This Envoy cluster has no PINGs, and shares the slots of reviews.
	sibling := &clusterv3.Cluster{
		Name: "outbound|8080|other|reviews.shop.svc.cluster.local", ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_EDS},
	}
	withSibling := s.sent.Apply(xds.ClusterType, []xds.Resource{proxytest.Must(xds.New(sibling.Name, sibling))(t)}, nil)
	for _, c := range []struct {
		why   string
		state xds.State
		want  map[string]time.Duration
	}{{"at first", s.sent, want}, {"beside a subset without PINGs", withSibling, sent}, {"without it again", s.sent, want}} {
		if got := pingTimeouts(driver.Apply(c.state)); !maps.Equal(got, c.want) {
			t.Errorf("%s, the timeouts are %v, want %v", c.why, got, c.want)
		}
	}
	for _, name := range raised {
		r, _ := s.sent.Get(xds.EndpointType, name)
		for p := range endpoints(decodeAssignment(r)) {
			at, reported := ends{remote: p.address}, endpoint{http2: true}
			if p.slot != "" {
				at.remote, reported = gatewaysOf(s.sent, p.cluster)[0], endpoint{peer: p, id: p.slot}
			}
			d := &directory{slots: &slotTable{open: map[ends]endpoint{at: reported}}}
			d.use(s.sent)
			m, now, silent := newMachine(d), time.Unix(1e9, 0), []socket{{ends: at, received: 1, sinceReceived: time.Second}}
			m.scan(now, silent)
			if len(m.giveUp(now.Add(tuning.RemotePingTimeout), silent)) != 1 {
				t.Errorf("%s has the long timeout, but the agent would not end its connection to %v", name, p)
			}
		}
	}
}

func shortensQueues(t *testing.T, s *sidecar) {
	sidecar := s.serve(t, xdsproxy.Config{Kind: mesh.Sidecar, Marked: true}, s.sent)
	unsent, mark := tuning.LimitUnsent().Name, bootstrap.MarkedBind().SocketOptions[0].Name
	for _, c := range []struct {
		state         xds.State
		typeURL, name string
		limit         uint32
		options       []int64
	}{
		{sidecar, xds.ListenerType, xdsname.EgressPrefix + "west", tuning.LinkBuffer, nil},
		{sidecar, xds.ClusterType, xdsname.GatewayPrefix + "west", tuning.LinkBuffer, []int64{mark, unsent}},
		{s.served, xds.ClusterType, xdsname.GatewayPrefix + "west", tuning.LinkBuffer, []int64{unsent}},
	} {
		r, _ := c.state.Get(c.typeURL, c.name)
		var limit uint32
		for _, l := range within[*listenerv3.Listener](r) {
			limit = l.PerConnectionBufferLimitBytes.GetValue()
		}
		for _, cluster := range within[*clusterv3.Cluster](r) {
			limit = cluster.PerConnectionBufferLimitBytes.GetValue()
		}
		var options []int64
		for _, o := range within[*corev3.SocketOption](r) {
			options = append(options, o.Name)
		}
		if limit != c.limit || !slices.Equal(options, c.options) {
			t.Errorf("%s has the limit %d and the socket options %v, want %d and %v", c.name, limit, options, c.limit, c.options)
		}
	}
}
