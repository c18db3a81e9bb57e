//go:build integration

package suspect

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite/direct"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

func (s *sidecar) serveDirect(t *testing.T, m *marks, states ...xds.State) xds.State {
	d := New(Config{})
	d.marks.Store(m)
	return s.serve(t, xdsproxy.Config{Suspects: d, Direct: direct.New("client", d)}, states...)
}

func dialled(r xds.Resource) (all []string) {
	for _, a := range within[*endpointv3.Endpoint_AdditionalAddress](r) {
		all = append(all, addressOf(a.Address).String())
	}
	return all
}

func connectsHeadlessPods(t *testing.T, s *sidecar) {
	db := mesh.ServiceName{Namespace: "shop", Name: "db"}
	h := &translate.Host{
		Host: rule.Host{Name: db.ClusterSetHost(), Service: db, Rules: &rule.Set{}}, Ports: []mesh.Port{{Number: 5432, Protocol: mesh.TCP}},
		Pods: []translate.Pod{{Cluster: "west", Hostname: "db-0", Address: netip.MustParseAddr("240.0.0.9"), Ports: map[uint32]uint32{5432: 1}}},
	}
	pods := translate.RemotePods(h, h.For("shop"))[xds.ClusterType]
	state := s.sent.Apply(xds.ClusterType, pods, nil)
	const a, b, six = "192.0.2.8:443", "192.0.2.9:443", "[2001:db8::1]:443"
	for _, c := range []struct {
		why            string
		first          verdict
		gateways, want []string
	}{
		{"IPv4 is preferred", cleared, []string{six, a}, []string{a, six}},
		{"a suspect is last", suspected, []string{a, b}, []string{b, a}},
		{"whichever it is", suspected, []string{b, a}, []string{a, b}},
		{"two addresses are enough", suspected, []string{a, b, six}, []string{b, six}},
		{"Envoy would try IPv4 first", suspected, []string{a, six}, []string{six}},
		{"connections fail at once", abandoned, []string{a}, nil},
	} {
		m := &marks{suspects: map[peer]verdict{{cluster: "west", address: netip.MustParseAddrPort(c.gateways[0])}: c.first}}
		r, _ := s.serveDirect(t, m, state, assign(t, state, "gateway|west", c.gateways...)).Get(xds.ClusterType, pods[0].Name)
		if got := dialled(r); !slices.Equal(got, c.want) {
			t.Errorf("%s: the pods are reached at %q, want %q", c.why, got, c.want)
		}
	}
}

// knowsWhichConnectionsCarryPings also checks that an agent which cannot reset connections leaves Envoy's timeout unchanged.
func knowsWhichConnectionsCarryPings(t *testing.T, s *sidecar) {
	for _, k := range everywhere[*corev3.KeepaliveSettings](s.served, xds.ClusterType) {
		if longest := k.Interval.AsDuration()*115/100 + k.Timeout.AsDuration(); longest >= 30*time.Second {
			t.Errorf("with the keepalive %v, Envoy gives up after %v", k, longest)
		}
	}
	slotOf := func(host string) peer {
		for _, r := range of(s.sent, xds.EndpointType, host) {
			for p := range endpoints(decodeAssignment(r)) {
				if p.slot != "" {
					return p
				}
			}
		}
		t.Fatalf("%s has no slot", host)
		return peer{}
	}
	gateway, pod := gatewaysOf(s.sent, "west")[0], netip.MustParseAddrPort(reviewsPod+":8080")
	for _, c := range []struct {
		why      string
		remote   netip.AddrPort
		reported endpoint
		want     bool
	}{
		{"a slot of an HTTP port", gateway, endpoint{peer: slotOf(reviewsHost)}, true},
		{"a slot with dedicated WebSockets", gateway, endpoint{peer: slotOf(ratingsHost)}, false},
		{"an unknown slot", gateway, endpoint{}, false},
		{"a pod, over HTTP/2", pod, endpoint{http2: true}, true},
		{"a pod, with an unknown protocol", pod, endpoint{}, false},
		{"a pod beside one without a sidecar", netip.MustParseAddrPort(ledgerPod + ":9000"), endpoint{http2: true}, false},
	} {
		at := ends{remote: c.remote}
		d := &directory{slots: &slotTable{open: map[ends]endpoint{at: c.reported}}}
		d.use(s.sent)
		if got := d.behind(at); len(got) == 0 || got[len(got)-1].pinged != c.want {
			t.Errorf("%s leads to %+v, want PINGs: %t", c.why, got, c.want)
		}
	}
}
