package accesslog

import (
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestMatches(t *testing.T) {
	call := Entry{
		Series: traffic.Series{Source: web, Destination: reviews, Service: "reviews.shop.svc.clusterset.local", Protocol: mesh.HTTP, Code: 503}, Method: "GET", Path: "/a/b?token=1",
	}
	within, served, connection := call, call, call
	within.Reporter, within.Destination.Cluster = traffic.Destination, "east"
	served.Reporter = traffic.Destination
	connection.Protocol, connection.Path, connection.Method, connection.Code = mesh.TCP, "", "", 0
	slow := call
	slow.Duration = time.Second
	named := func(name, namespace string) *tappb.Subject { return &tappb.Subject{Name: name, Namespace: namespace} }
	for _, test := range []struct {
		why    string
		filter *tappb.Filter
		call   Entry
		want   bool
	}{
		{"nothing is asked for", &tappb.Filter{}, call, true},
		{"its caller's proxy tells of a call within a cluster", &tappb.Filter{}, within, false},
		{"the caller is elsewhere", &tappb.Filter{}, served, true},
		{"by service", &tappb.Filter{Either: named("reviews", "shop")}, call, true},
		{"by workload", &tappb.Filter{Either: named("web-v1", "")}, call, true},
		{"by namespace", &tappb.Filter{Either: named("", "prod")}, call, false},
		{"the caller is not called", &tappb.Filter{To: named("web", "")}, call, false},
		{"from and to", &tappb.Filter{From: named("web", "shop"), To: named("reviews-v2", "shop")}, call, true},
		{"a service in one cluster", &tappb.Filter{To: &tappb.Subject{Name: "reviews", Cluster: "west"}}, call, true},
		{"the same service in another", &tappb.Filter{To: &tappb.Subject{Name: "reviews", Cluster: "north"}}, call, false},
		{"a client in another cluster", &tappb.Filter{From: &tappb.Subject{Name: "web", Cluster: "west"}}, call, false},
		{"slow enough", &tappb.Filter{LeastMicroseconds: 500_000}, slow, true},
		{"too fast", &tappb.Filter{LeastMicroseconds: 500_000}, call, false},
		{"path", &tappb.Filter{Path: "/a/"}, call, true},
		{"another path", &tappb.Filter{Path: "/b"}, call, false},
		{"method", &tappb.Filter{Method: "post"}, call, false},
		{"status", &tappb.Filter{LeastStatus: 500, MostStatus: 599}, call, true},
		{"a better status", &tappb.Filter{LeastStatus: 200, MostStatus: 299}, call, false},
		{"a connection has no status", &tappb.Filter{LeastStatus: 400}, connection, false},
		{"a connection", &tappb.Filter{To: named("reviews", "")}, connection, true},
		{"of a cluster that called", &tappb.Filter{OfCluster: "east"}, served, true},
		{"of a namespace that may be seen", &tappb.Filter{OfCluster: "north", Namespaces: []string{"shop"}}, call, true},
		{"of neither cluster", &tappb.Filter{OfCluster: "north"}, call, false},
	} {
		if got := Matches(test.filter, &test.call); got != test.want {
			t.Errorf("%s: %v matches %v, want %v", test.why, test.filter, got, test.want)
		}
	}
}

func TestCall(t *testing.T) {
	e := Entry{Series: traffic.Series{Source: web, Destination: reviews, Protocol: mesh.HTTP}, Path: "/a?token=1"}
	if got := Call(&e, false).Path; got != "/a" {
		t.Errorf("shown as %q: a token may stand in it", got)
	}
	if got := Call(&e, true).Path; got != "/a?token=1" {
		t.Errorf("shown as %q though the query is asked for", got)
	}
	hostile := Call(&e, true)
	hostile.Path, hostile.Method, hostile.TraceId, hostile.Code = strings.Repeat("/\x1b[31m", 1<<16), "GET\n", "<script>", 1<<31
	if err := ReadCall(hostile); err != nil || len(hostile.Path) > 3*MaxPath || strings.ContainsAny(hostile.Path+hostile.Method+hostile.TraceId, "\x1b\n<") || hostile.Code > 999 {
		t.Errorf("%v: taken as %.200v", err, hostile)
	}
	hostile.Source.Workload = "a\x1bb"
	if ReadCall(hostile) == nil {
		t.Error("a workload with a control character is taken")
	}
}
