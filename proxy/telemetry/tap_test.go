package telemetry

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/xds/accesslog"
)

// TestWakes: who wants to see errors alone has Envoy tell of no other calls.
func TestWakes(t *testing.T) {
	source, server := traffic.WakeAt[traffic.Source], traffic.WakeAt[traffic.Destination]
	errorsOnly := &tappb.Wish{Share: 10_000, Filter: &tappb.Filter{LeastStatus: 500}}
	if d := cmp.Diff(envoy.Switches{source.Status: 500, server.Status: 500}, wakes([]*tappb.Wish{errorsOnly})); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
	all := wakes([]*tappb.Wish{errorsOnly, {Share: 100}, {Share: 2000}})
	if d := cmp.Diff(envoy.Switches{source.Status: 500, server.Status: 500, source.Share: 2000, server.Share: 2000}, all); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
}

func TestShowing(t *testing.T) {
	e := &accesslog.Entry{Series: traffic.Series{Protocol: mesh.HTTP, Code: 200}, Path: "/a"}
	s := showing{wishes: []*tappb.Wish{{Id: 1, Share: 10_000, Most: 3}, {Id: 2, Share: 10_000, Most: 3, Filter: &tappb.Filter{Path: "/b"}}, {Id: 3, Share: 10, Most: 1000}}}
	now := time.Unix(100, 0)
	for range 1000 {
		s.add(now, e, 10_000)
	}
	told := s.take()
	if one := told[1]; len(one.Calls) != 3 || one.Matched != 1000 {
		t.Errorf("%d of %d calls are told, want 3 of 1000: as many as are wanted a second", len(one.Calls), one.Matched)
	}
	if told[2] != nil {
		t.Errorf("told of %v, want nothing: none has this path", told[2])
	}
	if few := told[3]; len(few.Calls) > 20 {
		t.Errorf("%d of 1000 calls are told, want about 1", len(few.Calls))
	}
	s.add(now.Add(time.Second), e, 2500)
	if one := s.take()[1]; len(one.Calls) != 1 || one.Matched != 4 {
		t.Errorf("%d of %d calls are told, want 1 of 4: Envoy tells of a quarter", len(one.Calls), one.Matched)
	}
}
