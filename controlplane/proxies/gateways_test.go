package proxies

import (
	"testing"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestDrainingGatewayMakesClientsReconnect(t *testing.T) {
	ready := &workloadpb.HealthReport{Ready: true}
	round := func(n uint32) *workloadpb.HealthReport {
		return &workloadpb.HealthReport{Message: "draining", DrainRound: n}
	}
	type step struct {
		stream uint64
		report *workloadpb.HealthReport // nil: the stream ends
		want   GatewayState
	}
	for why, steps := range map[string][]step{
		"gateways that start, hang or crash move nothing": {
			{1, ready, GatewayState{}}, {2, ready, GatewayState{}}, {1, &workloadpb.HealthReport{Message: "envoy is not responding"}, GatewayState{}}, {2, nil, GatewayState{}},
		},
		"each round of one of two gateways counts once": {
			{1, ready, GatewayState{}}, {2, ready, GatewayState{}},
			{1, round(1), GatewayState{1, false}}, {1, round(1), GatewayState{1, false}}, {1, round(2), GatewayState{2, false}}, {1, nil, GatewayState{2, false}},
		},
		"the only gateway demotes the cluster until it exits": {
			{1, ready, GatewayState{}}, {1, round(1), GatewayState{1, true}}, {1, round(2), GatewayState{1, true}}, {1, nil, GatewayState{1, false}},
		},
		"or until its replacement is ready": {
			{1, round(1), GatewayState{1, true}}, {2, ready, GatewayState{2, false}},
		},
		"a gateway that is drained through its socket": {
			{2, ready, GatewayState{}}, {1, round(0), GatewayState{1, false}},
		},
	} {
		tracker := New(Config{})
		for i, s := range steps {
			tracker.gateways.set(s.stream, gatewayReportOf(s.report))
			if got := tracker.Gateways(); got != s.want {
				t.Errorf("%s, step %d: got %+v, want %+v", why, i, got, s.want)
			}
		}
	}
}

func TestGatewayStopsAcceptingOnlyIfClientsCanGoElsewhere(t *testing.T) {
	for _, test := range []struct {
		addresses        int
		otherReady, want bool
	}{{2, true, true}, {2, false, false}, {1, true, false}} {
		trust := &mesh.Trust{Self: "west", Members: []mesh.Member{{Name: "west", Gateways: make([]mesh.Gateway, test.addresses)}}}
		tracker := New(Config{Snapshot: func() *world.Snapshot { s := empty(); s.Trust = trust; return s }})
		tracker.gateways.set(1, gatewayReport{round: 1})
		tracker.gateways.set(2, gatewayReport{ready: test.otherReady})
		if draining, other := tracker.stopsAccepting(1), tracker.stopsAccepting(2); draining != test.want || other {
			t.Errorf("%+v: the draining gateway stops accepting: %v, the other: %v", test, draining, other)
		}
	}
}
