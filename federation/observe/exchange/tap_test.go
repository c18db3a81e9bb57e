package exchange

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
)

// TestVisible: of its own workloads' calls another cluster sees names, times and codes; all of a call only by a grant.
func TestVisible(t *testing.T) {
	call := func(from, namespace string) *tappb.Call {
		return &tappb.Call{
			Server: true, Source: &tappb.Party{Cluster: from}, Destination: &tappb.Party{Cluster: "west", Namespace: namespace}, Code: 200, Microseconds: 5, Service: "reviews",
			Method: "GET", Path: "/secret", TraceId: "1", Sent: 7, Received: 8,
		}
	}
	e := &observe.Exporter{Observers: []*mesh.Observers{{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"open"}, Traces: true}}}
	got := visible(e, "east", &tappb.Told{Matched: 9, Calls: []*tappb.Call{call("east", "shop"), call("north", "shop"), call("north", "open")}})
	outline := call("east", "shop")
	outline.Method, outline.Path, outline.TraceId, outline.Sent, outline.Received = "", "", "", 0, 0
	if want := (&tappb.Told{Matched: 9, Calls: []*tappb.Call{outline, call("north", "open")}}); !proto.Equal(got, want) {
		t.Errorf("east sees %v\nwant %v", got, want)
	}
}

func TestTapsAreFew(t *testing.T) {
	var all taps
	var leave []func()
	for range maxTaps {
		end, ok := all.enter("east")
		if !ok {
			t.Fatalf("viewer %d is refused, want %d to be let in", len(leave)+1, maxTaps)
		}
		leave = append(leave, end)
	}
	if _, ok := all.enter("east"); ok {
		t.Errorf("more than %d viewers of one cluster are let in", maxTaps)
	}
	if _, ok := all.enter("north"); !ok {
		t.Error("north is refused because of east")
	}
	leave[0]()
	if _, ok := all.enter("east"); !ok {
		t.Error("nobody is let in after one has left")
	}
}
