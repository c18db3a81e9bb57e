package xdsserver

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

func TestRelief(t *testing.T) {
	endpoints := func(name string, size int) xds.Resource {
		return xds.Resource{Name: name, Body: &anypb.Any{Value: make([]byte, size)}}
	}
	uncalled := endpoints("outbound|80||reviews.shop.svc.cluster.local", large)
	r, now := relief{calls: func(s mesh.ServiceName) bool { return s.Name == "ratings" }}, time.Now()
	for _, step := range []struct {
		why               string
		after, took, rest time.Duration
	}{
		{"a proxy that keeps up gets every change", 0, short / 2, 0},
		{"one that is late rests", 0, short, longestRest},
		{"less as it recovers", 0, 0, longestRest / 2},
		{"and not at all when that was long ago", time.Hour, 0, 0},
	} {
		now = now.Add(step.after)
		r.sent(xds.Response{TypeURL: xds.EndpointType, Nonce: "1", Resources: []xds.Resource{uncalled}}, now)
		now = now.Add(step.took)
		r.asked(xds.Request{TypeURL: xds.EndpointType, Nonce: "1"}, now)
		for _, never := range []xds.Resource{
			endpoints(uncalled.Name, large-1), endpoints("outbound|80|v1|ratings.shop.svc.clusterset.local@west", large), endpoints("s0.outbound_.80_._.reviews.shop.svc.clusterset.local", large),
		} {
			if r.later(never, now) {
				t.Errorf("%s: %s waits", step.why, never.Name)
			}
		}
		var rest time.Duration
		for ; r.later(uncalled, now); now = now.Add(time.Second) {
			rest += time.Second
		}
		if rest != step.rest {
			t.Errorf("%s: %v, want %v", step.why, rest, step.rest)
		}
	}
}
