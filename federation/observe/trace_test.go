package observe

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// seen is what west's proxies saw of a request: a call of east's, and the one that it led to.
func seen() []traffic.Span {
	party := func(cluster, workload string) traffic.Party {
		return traffic.Party{Cluster: mesh.ClusterName(cluster), Namespace: "shop", Workload: workload, Principal: cluster + ".mesh/ns/shop/sa/" + workload}
	}
	served := traffic.Span{
		Trace: traffic.TraceID{1}, ID: traffic.SpanID{1}, Start: start, Took: time.Second, Method: "GET", Path: "/secret", RequestID: "secret", Route: "secret", Tags: []traffic.Label{{Name: "team", Value: "secret"}},
		Series: traffic.Series{Reporter: traffic.Destination, Source: party("east", "web"), Destination: party("west", "reviews"), Protocol: mesh.HTTP, Service: "reviews.shop.svc.clusterset.local", Code: 200},
	}
	called := served
	called.ID, called.Parent, called.Reporter, called.Source, called.Destination, called.Service = traffic.SpanID{2}, served.ID, traffic.Source, party("west", "reviews"), party("north", "payroll"), "payroll.shop.svc.clusterset.local"
	return []traffic.Span{served, called}
}

// TestTraceSight: what a cluster may not see of a request is not in the bytes that it gets.
func TestTraceSight(t *testing.T) {
	all := &mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"shop"}, Traces: true}
	for _, test := range []struct {
		why     string
		grant   *mesh.Observers
		viewer  mesh.ClusterName
		spans   int
		without string // in the bytes
	}{
		{"its own call, by names, times and codes", nil, "east", 1, "secret payroll sa/"},
		{"a call to it", nil, "north", 1, "secret web"},
		{"nothing of its own", nil, "south", 0, "reviews"},
		{"a grant without traces", &mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"*"}, Callers: true}, "east", 1, "secret payroll"},
		{"a grant of another's", all, "north", 1, "secret"},
		{"a grant of another namespace", &mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"hr"}, Traces: true}, "east", 1, "payroll"},
		{"a grant", all, "east", 2, ""},
	} {
		e := west()
		if test.grant != nil {
			e = west(test.grant)
		}
		r := e.Trace(test.viewer, seen())
		spans, hidden, dropped := ReadTrace("west", traffic.TraceID{1}, r)
		if len(spans) != test.spans || hidden != 2-test.spans || dropped != 0 {
			t.Errorf("%s: %d spans, %d hidden, %d dropped, want %d spans", test.why, len(spans), hidden, dropped, test.spans)
		}
		if test.without == "" && !slices.Equal(spans[0].Tags, seen()[0].Tags) {
			t.Errorf("%s: its tags are %v", test.why, spans[0].Tags)
		}
		raw, err := proto.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		for _, word := range strings.Fields(test.without) {
			if bytes.Contains(raw, []byte(word)) {
				t.Errorf("%s: %q is in what %s gets", test.why, word, test.viewer)
			}
		}
	}
}

// TestHostileTrace: a cluster speaks of its own proxies only, within bounds.
func TestHostileTrace(t *testing.T) {
	for why, change := range map[string]func(*observepb.Span){
		"of another cluster's proxy": func(s *observepb.Span) { s.Target.Cluster = "north" },
		"of ours":                    func(s *observepb.Span) { s.Destination = false },
		"without an id":              func(s *observepb.Span) { s.Id = nil },
		"with a long id":             func(s *observepb.Span) { s.Id = make([]byte, 1<<20) },
		"before all time":            func(s *observepb.Span) { s.StartNs = -1 },
		"without end":                func(s *observepb.Span) { s.TookNs = 1 << 62 },
		"with a terminal's escapes":  func(s *observepb.Span) { s.Method = "\x1b[2J" },
		"with a path of a megabyte":  func(s *observepb.Span) { s.Path = strings.Repeat("a", 1<<20) },
		"with the same tag twice":    func(s *observepb.Span) { s.Tags = []*observepb.Tag{{Name: "a"}, {Name: "a"}} },
		"with a code beyond all":     func(s *observepb.Span) { s.Code = 1 << 20 },
	} {
		r := west().Trace("east", seen())
		change(r.Spans[0])
		if spans, _, dropped := ReadTrace("west", traffic.TraceID{1}, r); len(spans) != 0 || dropped != 1 {
			t.Errorf("a span %s is taken: %+v", why, spans)
		}
	}
	r := west().Trace("east", seen())
	r.Spans = append(r.Spans, r.Spans[0])
	if spans, _, dropped := ReadTrace("west", traffic.TraceID{1}, r); len(spans) != 1 || dropped != 1 {
		t.Errorf("the same twice: %d spans", len(spans))
	}
}

// FuzzTrace: whatever another cluster answers, what is taken is its own and within bounds.
func FuzzTrace(f *testing.F) {
	data, err := proto.Marshal(west().Trace("east", seen()))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		var r observepb.TracesResponse
		if proto.Unmarshal(data, &r) != nil {
			return
		}
		spans, _, _ := ReadTrace("west", traffic.TraceID{1}, &r)
		for i := range spans {
			if err := spans[i].Validate(); err != nil || spans[i].Self().Cluster != "west" {
				t.Fatalf("%+v: %v", spans[i], err)
			}
		}
	})
}
