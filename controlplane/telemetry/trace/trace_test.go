package trace

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

var began = time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)

// call is the span of a caller's proxy.
func call(trace, id uint64, from mesh.ClusterName, to mesh.Host, took time.Duration) traffic.Span {
	s := traffic.Span{Start: began.Add(time.Duration(trace) * time.Second), Took: took, Method: "GET", Series: traffic.Series{
		Source: traffic.Party{Cluster: from, Workload: "web-v1", Principal: string(from) + ".mesh/ns/shop/sa/web"}, Destination: traffic.Party{Cluster: "west"},
		Protocol: mesh.HTTP, Service: to, Code: 200,
	}}
	binary.BigEndian.PutUint64(s.Trace[8:], trace+1)
	binary.BigEndian.PutUint64(s.ID[:], id+1)
	return s
}

const reviews = "reviews.shop.svc.clusterset.local"

// TestFlood: who has every request traced loses its own oldest traces, and nobody else's.
func TestFlood(t *testing.T) {
	s := New()
	s.bytes = 1 << 20
	s.Add("east", []traffic.Span{call(0, 0, "east", reviews, time.Second)})
	for i := range uint64(10_000) {
		s.Add("east", []traffic.Span{call(i+1, 0, "north", reviews, time.Second)})
	}
	traces, bytes := s.Size()
	if bytes > 1<<20 || traces < 1000 {
		t.Errorf("%d traces take %d bytes", traces, bytes)
	}
	if len(s.Get(call(0, 0, "east", "", 0).Trace)) != 1 {
		t.Error("the trace of a caller that has one is gone")
	}
	if len(s.Get(call(10_000, 0, "", "", 0).Trace)) != 1 || len(s.Get(call(1, 0, "", "", 0).Trace)) != 0 {
		t.Error("of the other's, the oldest are not the ones that are gone")
	}
	s = New()
	for i := range uint64(2 * maxSpans) {
		s.Add("east", []traffic.Span{call(0, i, "east", reviews, time.Second)})
	}
	if n := len(s.Get(call(0, 0, "", "", 0).Trace)); n != maxSpans {
		t.Errorf("a trace without end has %d spans, want %d", n, maxSpans)
	}
}

func TestSearch(t *testing.T) {
	s := New()
	bad := call(2, 1, "east", "ratings.shop.svc.cluster.local", time.Millisecond)
	bad.Code = 503
	s.Add("east", []traffic.Span{call(1, 0, "east", reviews, 300*time.Millisecond), call(2, 0, "east", reviews, 20*time.Millisecond), bad, call(3, 0, "north", "api.example.com", time.Second)})
	for _, test := range []struct {
		why  string
		q    Query
		want []uint64
	}{
		{"the newest first", Query{}, []uint64{3, 2, 1}},
		{"as many as are asked for", Query{Limit: 1}, []uint64{3}},
		{"by a service's name", Query{Service: "reviews"}, []uint64{2, 1}},
		{"by a host", Query{Service: "api.example.com"}, []uint64{3}},
		{"by a namespace", Query{Namespace: "shop"}, []uint64{2, 1}},
		{"slow ones", Query{Service: "reviews", Least: 100 * time.Millisecond}, []uint64{1}},
		{"quick ones", Query{Most: 100 * time.Millisecond}, []uint64{2}},
		{"failed ones", Query{Failed: true}, []uint64{2}},
		{"of lately", Query{After: began.Add(1500 * time.Millisecond)}, []uint64{3, 2}},
		{"of before", Query{Before: began.Add(1500 * time.Millisecond)}, []uint64{1}},
		{"by what was asked", Query{Operation: "GET " + reviews}, []uint64{2, 1}},
		{"all of it at once", Query{Service: "ratings", Failed: true, Least: time.Hour}, nil},
	} {
		var got []uint64
		for _, found := range s.Search(test.q) {
			got = append(got, binary.BigEndian.Uint64(found.ID[8:])-1)
		}
		if !equal(got, test.want) {
			t.Errorf("%s: got traces %v, want %v", test.why, got, test.want)
		}
	}
	found := s.Search(Query{Failed: true})[0]
	if found.Spans != 2 || found.Failed != 1 || len(found.Clusters) != 2 || found.Took != 20*time.Millisecond {
		t.Errorf("in short it is %+v", found)
	}
}

func equal(a, b []uint64) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

// said is a span as Envoy makes it.
func said(change func(*workloadpb.Spans_Span, map[string]string)) []byte {
	span := &workloadpb.Spans_Span{Trace: []byte("0123456789abcdef"), Id: []byte("01234567"), StartNs: uint64(began.UnixNano()), EndNs: uint64(began.UnixNano() + 5e6)}
	tags := map[string]string{
		"http.method": "GET", "http.url": "http://reviews/a/b?password=secret", "http.status_code": "200", "response_flags": "-", traffic.TriedTag: "10.0.0.7:8080,envoy://egress_west/shop/reviews/8080/s3g1",
		traffic.SpanTag: "traffic.source http/reviews.shop.svc.clusterset.local:8080 west/shop/reviews-v1/reviews/v1 spiffe://west.mesh.example.com/ns/shop/sa/reviews default",
	}
	change(span, tags)
	for key, value := range tags {
		span.Attributes = append(span.Attributes, &workloadpb.Spans_Attribute{Key: []byte(key), Value: &workloadpb.Spans_Value{Text: []byte(value)}})
	}
	data, err := proto.Marshal(&workloadpb.Spans{Resources: []*workloadpb.Spans_Resource{{Scopes: []*workloadpb.Spans_Scope{{Spans: []*workloadpb.Spans_Span{span}}}}}})
	if err != nil {
		panic(err)
	}
	return data
}

var self = traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web-v1"}

func TestRead(t *testing.T) {
	spans, refused, err := Read(self, said(func(*workloadpb.Spans_Span, map[string]string) {}))
	if err != nil || refused != 0 || len(spans) != 1 {
		t.Fatal(spans, refused, err)
	}
	s := spans[0]
	if s.Source != self || s.Destination.Workload != "reviews-v1" || s.Service != reviews || s.Tried != "10.0.0.7:8080, west slot 3" || s.Path != "/a/b" || s.Took != 5*time.Millisecond {
		t.Errorf("read %+v", s)
	}
	spans, _, err = Read(self, said(func(_ *workloadpb.Spans_Span, tags map[string]string) {
		tags[traffic.OwnTag+"team"], tags[traffic.OwnTag+"isthmus.tried"] = "books", "mine"
	}))
	if want := []traffic.Label{{Name: "isthmus.tried", Value: "mine"}, {Name: "team", Value: "books"}}; err != nil || len(spans) != 1 || !slices.Equal(spans[0].Tags, want) {
		t.Errorf("tags of a Telemetry: %+v, %v, want %v", spans, err, want)
	} else if all := spans[0].Attributes(); !slices.Equal(all[len(all)-2:], want) || slices.ContainsFunc(all, func(l traffic.Label) bool { return strings.Contains(l.Value, "slot 3") }) {
		t.Errorf("attributes with a tag of the name of another: %v", all)
	}
	for why, change := range map[string]func(*workloadpb.Spans_Span, map[string]string){
		"a tag too many": func(_ *workloadpb.Spans_Span, tags map[string]string) {
			for i := range traffic.MaxTags + 1 {
				tags[fmt.Sprint(traffic.OwnTag, i)] = "x"
			}
		},
		"no id":            func(s *workloadpb.Spans_Span, _ map[string]string) { s.Id = nil },
		"a long id":        func(s *workloadpb.Spans_Span, _ map[string]string) { s.Trace = make([]byte, 1<<20) },
		"a year":           func(s *workloadpb.Spans_Span, _ map[string]string) { s.EndNs = math.MaxUint64 },
		"of another scope": func(_ *workloadpb.Spans_Span, tags map[string]string) { tags[traffic.SpanTag] = "x a b c d" },
	} {
		if spans, refused, err := Read(self, said(change)); len(spans) != 0 || refused != 1 || err == nil {
			t.Errorf("%s: taken as %+v", why, spans)
		}
	}
	spans, refused, why := Read(self, said(func(_ *workloadpb.Spans_Span, tags map[string]string) { delete(tags, traffic.SpanTag) }))
	if len(spans) > 0 || refused > 0 || why != nil {
		t.Errorf("a request that Envoy makes for itself: taken as %+v, refused %d, %v", spans, refused, why)
	}
	spans, _, _ = Read(self, said(func(_ *workloadpb.Spans_Span, tags map[string]string) {
		tags["http.method"] = "\x1b[31m\xff" + strings.Repeat("x", 1<<20)
	}))
	if len(spans) != 1 || len(spans[0].Method) > 300 || strings.Contains(spans[0].Method, "\x1b") || !utf8.ValidString(spans[0].Method) {
		t.Error("a method of a megabyte with control characters is taken as it is")
	}
}

// FuzzRead: whatever comes as spans, what is taken of it is within bounds, and self's own.
func FuzzRead(f *testing.F) {
	f.Add(said(func(*workloadpb.Spans_Span, map[string]string) {}))
	f.Add(said(func(_ *workloadpb.Spans_Span, tags map[string]string) { tags["http.url"] = strings.Repeat("é", 1<<16) }))
	f.Fuzz(func(t *testing.T, data []byte) {
		spans, _, _ := Read(self, data)
		for i := range spans {
			if err := spans[i].Validate(); err != nil || *spans[i].Self() != self {
				t.Fatalf("%+v: %v", spans[i], err)
			}
		}
	})
}
