package traffic

import (
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

var web = Party{Cluster: "east", Namespace: "shop", Workload: "web-v1", App: "web", Version: "v1", Principal: "east.mesh.example.com/ns/shop/sa/web"}

func TestRead(t *testing.T) {
	reviews := Party{Cluster: "west", Namespace: "shop", Workload: "reviews-v2", App: "reviews", Version: "v2"}
	tests := []struct {
		why, name string
		tags      map[string]string
		want      Series
		measure   Measure
		fails     bool
	}{
		{
			why: "a caller knows its server by the endpoint", name: "traffic.source.requests", measure: Requests,
			tags: map[string]string{TagService: "http/reviews.shop.svc.cluster.local", TagPeer: reviews.String(), TagPrincipal: "spiffe://west.mesh.example.com/ns/shop/sa/reviews", TagCode: "200", TagFlags: "-", TagGRPC: "-"},
			want: Series{Source: web, Destination: with(reviews, "west.mesh.example.com/ns/shop/sa/reviews"), Service: "reviews.shop.svc.cluster.local", Protocol: mesh.HTTP, Code: 200},
		},
		{
			why: "nobody answered", name: "traffic.source.requests", measure: Requests,
			tags: map[string]string{TagService: "http/reviews.shop.svc.cluster.local:8080", TagPeer: "-", TagPrincipal: "", TagCode: "503", TagFlags: "UH"},
			want: Series{Source: web, Service: "reviews.shop.svc.cluster.local", Protocol: mesh.HTTP, Code: 503, Flags: "UH"},
		},
		{
			why: "a server knows its caller's cluster and namespace by the certificate alone", name: "traffic.destination.requests", measure: Requests,
			tags: map[string]string{TagService: "http/", TagPeer: reviews.Name() + "/grpc/web.shop.svc.clusterset.local", TagPrincipal: "spiffe://north.mesh.example.com/ns/prod/sa/x", TagCode: "200", TagGRPC: "14"},
			want: Series{
				Reporter: Destination, Destination: web, Service: "web.shop.svc.clusterset.local", Protocol: mesh.GRPC, Code: 200, GRPC: "14",
				Source: Party{Cluster: "north", Namespace: "prod", Workload: "reviews-v2", App: "reviews", Version: "v2", Principal: "north.mesh.example.com/ns/prod/sa/x"},
			},
		},
		{
			why: "what a caller says in another form is not believed", name: "traffic.destination.requests", measure: Requests,
			tags: map[string]string{TagService: "http/", TagPeer: "a b/c/d/http/web", TagPrincipal: "spiffe://north.mesh.example.com/ns/prod/sa/x", TagCode: "200"},
			want: Series{
				Reporter: Destination, Destination: web, Service: "web", Protocol: mesh.HTTP, Code: 200,
				Source: Party{Cluster: "north", Namespace: "prod", Principal: "north.mesh.example.com/ns/prod/sa/x"},
			},
		},
		{
			why: "raw TCP has no header", name: "traffic.destination.closed", measure: Closed,
			tags: map[string]string{TagService: "tcp/ledger.shop.svc.cluster.local"},
			want: Series{Reporter: Destination, Destination: web, Service: "ledger.shop.svc.cluster.local", Protocol: mesh.TCP},
		},
		{
			why: "a port of several services: the server name says which", name: "traffic.destination.opened", measure: Opened,
			tags: map[string]string{TagService: "tcp/s0.outbound_.7000_._.ledger.shop.svc.clusterset.local"},
			want: Series{Reporter: Destination, Destination: web, Service: "ledger.shop.svc.clusterset.local", Protocol: mesh.TCP},
		},
		{
			why: "an older cluster says nothing of workloads", name: "traffic.source.attempts", measure: Attempts,
			tags: map[string]string{TagService: "http/-", TagPeer: "west/shop///v1"},
			want: Series{Source: web, Destination: Party{Cluster: "west", Namespace: "shop", Version: "v1"}, Protocol: mesh.HTTP},
		},
		{
			why: "a rule took the request, and its destination is gone", name: "traffic.source.requests", measure: Requests,
			tags: map[string]string{TagService: "http/web", TagPeer: "-", TagCode: "503", TagRoute: "shop/web[1]" + Unavailable + "there is no subset v3)"},
			want: Series{Source: web, Service: "web", Protocol: mesh.HTTP, Code: 503, Flags: "NC", Route: "shop/web[1]"},
		},
		{
			why: "no rule did", name: "traffic.source.requests", measure: Requests, tags: map[string]string{TagService: "http/web", TagCode: "200", TagRoute: NoRule},
			want: Series{Source: web, Service: "web", Protocol: mesh.HTTP, Code: 200},
		},
		{
			why: "a gateway knows servers by the names of its clusters", name: "traffic.gateway.closed", measure: Closed,
			tags: map[string]string{TagService: "tcp/s3.outbound_.8080_._.reviews.shop.svc.clusterset.local", TagFlags: "-"},
			want: Series{Reporter: Passing, Source: web, Destination: Party{Cluster: "east"}, Service: "reviews.shop.svc.clusterset.local", Protocol: mesh.TCP},
		},
		{
			why: "what a stranger asks a gateway for is nobody's name", name: "traffic.gateway.closed", measure: Closed, tags: map[string]string{TagService: "tcp/-", TagFlags: "NC"},
			want: Series{Reporter: Passing, Source: web, Destination: Party{Cluster: "east"}, Protocol: mesh.TCP, Flags: "NC"},
		},
		{why: "a statistic of Envoy's own", name: "cluster.x.upstream_rq_total", fails: true},
	}
	for _, test := range tests {
		got, measure, err := Read(web, test.name, test.tags)
		if got != test.want || measure != test.measure || (err != nil) != test.fails {
			t.Errorf("%s: Read(%s, %v) = %+v, %s, %v\nwant %+v, %s", test.why, test.name, test.tags, got, measure, err, test.want, test.measure)
		}
	}
}

func with(p Party, principal string) Party {
	p.Principal = principal
	return p
}

func TestOf(t *testing.T) {
	tests := []struct {
		why    string
		labels map[string]string
		want   string
	}{
		{"app and version make the workload", map[string]string{"app": "reviews", "version": "v1"}, "east/shop/reviews-v1/reviews/v1"},
		{"a version is not needed", map[string]string{"app": "reviews"}, "east/shop/reviews/reviews/latest"},
		{"nor an app", nil, "east/shop/reviews-v1-1/reviews-v1-1/latest"},
		{"labels of Istio win", map[string]string{"app": "r", "version": "v1", labelWorkload: "w", labelName: "n", labelRevision: "r2"}, "east/shop/w/n/r2"},
	}
	for _, test := range tests {
		w := &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "reviews-v1-1"}, Labels: test.labels}
		p := Of("east", w)
		if got := p.String(); got != test.want {
			t.Errorf("%s: Of(%v) = %s, want %s", test.why, test.labels, got, test.want)
		}
		if back, err := ParseParty(p.String()); back != p || err != nil {
			t.Errorf("ParseParty(%s) = %+v, %v, want %+v", p, back, err, p)
		}
	}
}

func TestLabels(t *testing.T) {
	s := Series{Reporter: Destination, Source: web, Service: "reviews.shop.svc.clusterset.local", Protocol: mesh.GRPC, Code: 200, GRPC: "0"}
	labels := s.Labels()
	if !slices.IsSortedFunc(labels, func(a, b Label) int { return strings.Compare(a.Name, b.Name) }) {
		t.Errorf("labels are not sorted by name: %v", labels)
	}
	got := map[string]string{}
	for _, l := range labels {
		got[l.Name] = l.Value
	}
	for name, want := range map[string]string{
		"reporter": "destination", "source_workload": "web-v1", "source_cluster": "east", "destination_service_name": "reviews",
		"destination_service_namespace": "shop", "destination_workload": "unknown", "connection_security_policy": "mutual_tls", "grpc_response_status": "0",
	} {
		if got[name] != want {
			t.Errorf("label %s = %q, want %q", name, got[name], want)
		}
	}
	for _, of := range []Series{s, {Source: web}, {Service: "api.example.com", Destination: web}} {
		for _, l := range of.Labels() {
			if IsPlain(l.Name) && of.Plain(l.Name) != l.Value {
				t.Errorf("label %s is %q, and %q among all", l.Name, of.Plain(l.Name), l.Value)
			}
		}
	}
}

func TestQuantile(t *testing.T) {
	var c Counts
	if _, ok := c.Quantile(0.5); ok {
		t.Error("a quantile of nothing")
	}
	c.Buckets[2], c.Buckets[3] = 50, 50 // 1 to 5 ms, 5 to 10 ms
	for q, want := range map[float64]float64{0.5: 5, 0.75: 7.5, 0.99: 9.9} {
		if got, _ := c.Quantile(q); got < want-0.001 || got > want+0.001 {
			t.Errorf("quantile %g = %g ms, want %g", q, got, want)
		}
	}
}

func TestValidate(t *testing.T) {
	right := Series{Source: web, Service: "*.example.com", Protocol: mesh.GRPC, Code: 200, GRPC: "14", Flags: "UF,URX"}
	if err := right.Validate(); err != nil {
		t.Error(err)
	}
	for why, change := range map[string]func(*Series){
		"no side of a call":      func(s *Series) { s.Reporter = 3 },
		"a name of a megabyte":   func(s *Series) { s.Source.Workload = strings.Repeat("a", 1<<20) },
		"a control character":    func(s *Series) { s.Destination.Cluster = "we\nst" },
		"an identity of quotes":  func(s *Series) { s.Source.Principal = `east/"` },
		"a protocol of its own":  func(s *Series) { s.Protocol = "http2" },
		"a host with a path":     func(s *Series) { s.Service = "a/b" },
		"a status of letters":    func(s *Series) { s.GRPC = "OK" },
		"flags with punctuation": func(s *Series) { s.Flags = "UF}" },
		"a rule of two lines":    func(s *Series) { s.Route = "a\nb" },
	} {
		s := right
		if change(&s); s.Validate() == nil {
			t.Errorf("%s: %+v is taken", why, s)
		}
	}
}

// FuzzRead: whatever a peer says of itself, a server's count is of that server, and no label is out of bounds.
func FuzzRead(f *testing.F) {
	f.Add("web-v1/web/v1/http/web.shop.svc.cluster.local", "spiffe://east.mesh.example.com/ns/shop/sa/web", "200")
	f.Add(strings.Repeat("a/", 5000), "spiffe://a,spiffe://b", "99999")
	f.Fuzz(func(t *testing.T, peer, principal, code string) {
		s, _, err := Read(web, "traffic.destination.requests", map[string]string{TagService: "http/", TagPeer: peer, TagPrincipal: principal, TagCode: code})
		if err != nil || s.Destination != web {
			t.Fatalf("Read(%q, %q) = %+v, %v", peer, principal, s, err)
		}
		if err := s.Validate(); err != nil {
			t.Fatalf("Read(%q, %q) gives what is refused elsewhere: %v", peer, principal, err)
		}
		for _, l := range s.Labels() {
			if len(l.Value) > 2048 || strings.ContainsAny(l.Value, "\n\"\\") && l.Name != "source_principal" {
				t.Fatalf("label %s = %q", l.Name, l.Value)
			}
		}
	})
}

func TestFailed(t *testing.T) {
	for why, test := range map[string]struct {
		Series
		want bool
	}{
		"a connection":                              {Series{Protocol: mesh.TCP}, false},
		"one that found no server":                  {Series{Protocol: mesh.TCP, Flags: "UF,URX"}, true},
		"one that found a server the second time":   {Series{Protocol: mesh.TCP, Flags: "UF"}, false},
		"one that was cut later":                    {Series{Protocol: mesh.TCP, Flags: "UC,UF"}, false},
		"an answer":                                 {Series{Protocol: mesh.HTTP, Code: 404}, false},
		"a failure":                                 {Series{Protocol: mesh.HTTP, Code: 503}, true},
		"no answer":                                 {Series{Protocol: mesh.HTTP}, true},
		"a server's failure, by gRPC":               {Series{Protocol: mesh.GRPC, Code: 200, GRPC: "14"}, true},
		"what gRPC's caller has to know (NOTFOUND)": {Series{Protocol: mesh.GRPC, Code: 200, GRPC: "5"}, false},
	} {
		if got := test.Failed(); got != test.want {
			t.Errorf("%s: failed is %t, want %t", why, got, test.want)
		}
	}
}

func TestTried(t *testing.T) {
	for why, test := range map[string]struct {
		Series
		want uint64
	}{
		"requests, as the caller knows":          {Series{Reporter: Source, Protocol: mesh.HTTP}, 7},
		"requests, as the server knows":          {Series{Reporter: Destination, Protocol: mesh.HTTP}, 5},
		"connections":                            {Series{Reporter: Source, Protocol: mesh.TCP}, 3},
		"connections for which nobody was there": {Series{Reporter: Source, Protocol: mesh.TCP, Flags: "UH"}, 0},
		"connections that nobody took":           {Series{Reporter: Source, Protocol: mesh.TCP, Flags: "UF,URX"}, 3},
		"nobody was left after the first":        {Series{Reporter: Source, Protocol: mesh.TCP, Flags: "UF,UH"}, 3},
	} {
		counts := Counts{Requests: 5, Attempts: 7}
		if test.Protocol == mesh.TCP {
			counts = Counts{Closed: 3}
		}
		if got := test.Tried(&counts); got != test.want {
			t.Errorf("%s: tried %d times, want %d", why, got, test.want)
		}
	}
}
