package xdsserver

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

func hostsRequest(subscribe, unsubscribe, has []string) xds.Request {
	r := xds.Request{TypeURL: xds.OnDemandType, Subscribe: subscribe, Unsubscribe: unsubscribe, InitialVersions: map[string]string{}}
	for _, key := range has {
		r.InitialVersions[key] = "1"
	}
	return r
}

func TestDemandFollowsRequests(t *testing.T) {
	all := []string{xds.Wildcard}
	for _, c := range []struct {
		why      string
		requests []xds.Request
		want     map[string]bool // nil: every host
	}{
		{"a sidecar of an earlier release", []xds.Request{anchor()}, nil},
		{"a request for hosts must be the first", []xds.Request{anchor(), hostsRequest([]string{"a"}, nil, nil)}, nil},
		{"a new sidecar inherits", []xds.Request{hostsRequest(all, nil, nil)}, map[string]bool{"sibling": false}},
		{"one that returns keeps what it has", []xds.Request{hostsRequest([]string{"*", "a"}, []string{"c"}, []string{xds.OnDemandIndex, "a", "b", "c"})}, map[string]bool{"a": true, "b": false}},
		{"later changes", []xds.Request{hostsRequest(all, nil, nil), hostsRequest([]string{"a", strings.Repeat("x", 300)}, []string{"sibling"}, nil)}, map[string]bool{"a": true}},
	} {
		d := demand{inherit: func() []mesh.Host { return []mesh.Host{"sibling"} }}
		for _, r := range c.requests {
			passed, err := d.request(r)
			if err != nil || d.current != nil && (slices.Contains(passed.Subscribe, "a") || len(passed.Unsubscribe) > 0) {
				t.Errorf("%s: the session gets %+v (error: %v)", c.why, passed, err)
			}
		}
		for key := range d.requested { // as Server.release does
			d.current.Keys[key] = true
		}
		if (d.current == nil) != (c.want == nil) || d.current != nil && !maps.Equal(d.current.Keys, c.want) {
			t.Errorf("%s: got %+v, want %v", c.why, d.current, c.want)
		}
	}
}

func TestDemandRetainsMembersOfReturningSidecar(t *testing.T) {
	d := demand{inherit: func() []mesh.Host { return nil }}
	for _, req := range []xds.Request{
		hostsRequest(nil, nil, []string{"a"}),
		{TypeURL: xds.ListenerType, InitialVersions: map[string]string{"outbound": "1", "egress_west": "1"}},
		hostsRequest([]string{"b"}, nil, nil),
	} {
		if _, err := d.request(req); err != nil {
			t.Fatal(err)
		}
	}
	if got := d.current.Retained; len(got) != 1 || got[0] != "west" {
		t.Errorf("retained members: %v, want west", got)
	}
}

func TestDemandIsLimited(t *testing.T) {
	keys := make([]string, maxKeys+1)
	for i := range keys {
		keys[i] = strconv.Itoa(i)
	}
	if _, err := new(demand).request(hostsRequest(keys, nil, []string{xds.OnDemandIndex})); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("got %v, want ResourceExhausted", err)
	}
}

func TestGuardEndsWhenSidecarHasEveryHost(t *testing.T) {
	var d demand
	if _, err := d.request(hostsRequest(nil, nil, []string{xds.OnDemandIndex})); err != nil {
		t.Fatal(err)
	}
	types := []xds.TypeStatus{{TypeURL: xds.OnDemandType, Settled: true}}
	expect := func(why string, guarded bool) {
		t.Helper()
		if d.observed(build.Selection{}, types); d.current.Guarded != guarded {
			t.Errorf("%s: guarded is %t", why, d.current.Guarded)
		}
	}
	expect("the sidecar has not requested listeners yet", true)
	for _, typeURL := range xds.Types {
		types = append(types, xds.TypeStatus{TypeURL: typeURL, Settled: typeURL != xds.RouteType && typeURL != xds.EndpointType})
	}
	expect("routes are on their way", true)
	types[1+slices.Index(xds.Types[:], xds.RouteType)].Settled = true
	expect("only endpoints, which may never rest, are on their way", false)
}
