//go:build integration

package suspect

import (
	"net/netip"
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// assign sets a load assignment. An endpoint is IP:PORT, or CLUSTER/SLOT.
func assign(t *testing.T, state xds.State, name string, all ...string) xds.State {
	a := &endpointv3.ClusterLoadAssignment{ClusterName: name}
	for _, e := range all {
		address := &corev3.Address{}
		if cluster, id, isSlot := strings.Cut(e, "/"); isSlot {
			address.Address = &corev3.Address_EnvoyInternalAddress{EnvoyInternalAddress: &corev3.EnvoyInternalAddress{
				AddressNameSpecifier: &corev3.EnvoyInternalAddress_ServerListenerName{ServerListenerName: xdsname.EgressPrefix + cluster},
				EndpointId:           id,
			}}
		} else {
			at := netip.MustParseAddrPort(e)
			address.Address = &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
				Address: at.Addr().String(), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(at.Port())},
			}}
		}
		a.Endpoints = append(a.Endpoints, proxytest.Assignment(name, address).Endpoints...)
	}
	return state.Apply(xds.EndpointType, []xds.Resource{proxytest.Must(xds.New(name, a))(t)}, nil)
}

// shown lists the endpoints of a load assignment, with ! after the degraded ones.
func shown(state xds.State, name string) string {
	r, _ := state.Get(xds.EndpointType, name)
	var out []string
	for p, e := range endpoints(decodeAssignment(r)) {
		text := p.address.String()
		if p.slot != "" {
			text = p.cluster + "/" + p.slot
		}
		if e.HealthStatus == corev3.HealthStatus_DEGRADED {
			text += "!"
		}
		out = append(out, text)
	}
	return strings.Join(out, " ")
}

func TestOverlayMarksEndpoints(t *testing.T) {
	state := assign(t, xds.State{}, "all", "10.0.0.1:80", "10.0.0.1:81", "10.0.0.11:80", "west/s0", "west/s1", "west-2/s0")
	state = assign(t, assign(t, state, "only", "10.0.0.1:80"), "only@east", "10.0.0.1:80")
	one := assign(t, state, "gateway|west", "192.0.2.1:15443")
	two := assign(t, state, "gateway|west", "192.0.2.1:15443", "192.0.2.2:15443")
	suspect := func(t target) *marks { return &marks{suspects: map[peer]verdict{t.peer: suspected}} }
	abandon := func(t target) *marks { return &marks{suspects: map[peer]verdict{t.peer: abandoned}} }
	ofPod, ofGateway := suspect(pod), suspect(gateway)
	d := New(Config{})
	driver := rewrite.New(d.Steps()...) // shared, so that a stale result shows
	for _, c := range []struct {
		why        string
		state      xds.State
		marks      *marks
		name, want string
	}{
		{"only that address and port", one, ofPod, "all", "10.0.0.1:80! 10.0.0.1:81 10.0.0.11:80 west/s0 west/s1 west-2/s0"},
		{"the only endpoint stays in use", one, ofPod, "only", "10.0.0.1:80"},
		{"until the control plane adds one", assign(t, one, "only", "10.0.0.1:80", "10.0.0.2:80"), ofPod, "only", "10.0.0.1:80! 10.0.0.2:80"},
		{"a part of an aggregate cluster has the other parts", one, ofPod, "only@east", "10.0.0.1:80!"},
		{"a slot of one cluster", one, suspect(slot), "all", "10.0.0.1:80 10.0.0.1:81 10.0.0.11:80 west/s0! west/s1 west-2/s0"},
		{"every slot behind the only gateway", one, ofGateway, "all", "10.0.0.1:80 10.0.0.1:81 10.0.0.11:80 west/s0! west/s1! west-2/s0"},
		{"no slot if there is another gateway", two, ofGateway, "all", "10.0.0.1:80 10.0.0.1:81 10.0.0.11:80 west/s0 west/s1 west-2/s0"},
		{"but that gateway", two, ofGateway, "gateway|west", "192.0.2.1:15443! 192.0.2.2:15443"},
		{"an abandoned endpoint is no last resort", one, abandon(pod), "only", ""},
		{"nor are the slots behind an abandoned gateway", one, abandon(gateway), "all", "10.0.0.1:80 10.0.0.1:81 10.0.0.11:80 west-2/s0"},
		{"a slot that reconnects", one, &marks{reconnects: map[peer]int{slot.peer: 2}}, "all", "10.0.0.1:80 10.0.0.1:81 10.0.0.11:80 west/s0~2 west/s1 west-2/s0"},
		{"nothing", one, &marks{}, "all", "10.0.0.1:80 10.0.0.1:81 10.0.0.11:80 west/s0 west/s1 west-2/s0"},
	} {
		d.marks.Store(c.marks)
		if got := shown(driver.Apply(c.state), c.name); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.why, got, c.want)
		}
	}
}

func TestSlotThatCannotBeProbedIsNoTarget(t *testing.T) {
	byName := assign(t, xds.State{}, "all", "west_istio/s0")
	for want, state := range map[bool]xds.State{false: byName, true: assign(t, byName, "gateway|west_istio", "192.0.2.1:15443")} {
		var d directory
		d.use(state)
		if _, got := d.find(peer{cluster: "west_istio", slot: "s0"}); got != want {
			t.Errorf("with a known gateway address: %t; found: %t", want, got)
		}
	}
}
