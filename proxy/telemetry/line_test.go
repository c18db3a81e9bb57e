package telemetry

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/config/expression"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/xds/accesslog"
)

// request is the one in Istio's documentation of access logs, as a server's proxy sees it.
func request() *accesslog.Entry {
	return &accesslog.Entry{
		Series: traffic.Series{Reporter: traffic.Destination, Source: traffic.Party{Principal: "spiffe://east.demo/ns/shop/sa/web"}, Protocol: mesh.HTTP, Code: 418},
		Start:  time.Date(2020, 11, 25, 21, 26, 18, 409_000_000, time.UTC), Duration: 4 * time.Millisecond, Served: 3 * time.Millisecond,
		Method: "GET", Path: "/status/418?a=b", Authority: "httpbin:8000", Version: "HTTP/1.1", Details: "via_upstream",
		Sent: 135, UserAgent: "curl/7.73.0-DEV", RequestID: "84961386-6d84-929d-98bd-c5aee93b5c88", TraceID: "4bf92f3577b34da6a3ce929d0e0e4736",
		Upstream: "10.44.1.27:80", UpstreamLocal: "10.44.1.23:37652", Local: "10.0.45.184:8000", Remote: "10.44.1.23:46520", Cluster: "outbound|8000||httpbin.foo.svc.cluster.local", Route: "default",
	}
}

func connection() *accesslog.Entry {
	return &accesslog.Entry{Series: traffic.Series{Protocol: mesh.TCP, Flags: "UF,URX"}, Start: time.Unix(0, 0), Received: 12, Sent: 30, Duration: time.Minute, Failure: "refused"}
}

func TestLine(t *testing.T) {
	for _, c := range []struct {
		why  string
		log  *workloadpb.AccessLog
		of   *accesslog.Entry
		want string
	}{
		{"Istio's own", &workloadpb.AccessLog{File: "/dev/stdout"}, request(),
			`[2020-11-25T21:26:18.409Z] "GET /status/418?a=b HTTP/1.1" 418 - via_upstream - "-" 0 135 4 3 "-" "curl/7.73.0-DEV" "84961386-6d84-929d-98bd-c5aee93b5c88" ` +
				`"httpbin:8000" "10.44.1.27:80" outbound|8000||httpbin.foo.svc.cluster.local 10.44.1.23:37652 10.0.45.184:8000 10.44.1.23:46520 - default`},
		{"a connection", &workloadpb.AccessLog{File: "/dev/stdout"}, connection(),
			`[1970-01-01T00:00:00.000Z] "- - -" 0 UF,URX - - "refused" 12 30 60000 - "-" "-" "-" "-" "-" - - - - - -`},
		{"in JSON", &workloadpb.AccessLog{File: "/x", Fields: map[string]string{"b": "%RESPONSE_CODE%", "a\"": "%REQ(:METHOD)% %DURATION%ms", "c": "%ROUTE_NAME%", "d": "%RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)%", "e": "%REQUESTED_SERVER_NAME%"}}, request(),
			`{"a\"":"GET 4ms","b":418,"c":"default","d":"3","e":null}`},
		{"in JSON, terse", &workloadpb.AccessLog{File: "/x", Terse: true, Fields: map[string]string{"a": "%ROUTE_NAME%", "b": "%BYTES_SENT%", "c": "<%ROUTE_NAME%>"}}, connection(), `{"b":30,"c":"\u003c\u003e"}`},
		{"terse, and short", &workloadpb.AccessLog{File: "/x", Terse: true, Text: "%REQ(:PATH):7%|%ROUTE_NAME%|%REQUESTED_SERVER_NAME%|\n"}, request(), "/status|default||"},
	} {
		l, err := NewAccessLog(c.log)
		if err != nil {
			t.Fatalf("%s: %v", c.why, err)
		}
		if got := string(l.Append(nil, c.of)); got != c.want+"\n" {
			t.Errorf("%s:\ngot  %s\nwant %s", c.why, got, c.want)
		}
	}
	for _, wrong := range []*workloadpb.AccessLog{{File: "/x", Text: "%LATER%"}, {Fields: map[string]string{"a": "%LATER%"}}, {Only: &workloadpb.CallCondition{Program: []byte("x")}}, {Only: &workloadpb.CallCondition{}}} {
		if _, err := NewAccessLog(wrong); err == nil {
			t.Errorf("%v is read", wrong)
		}
	}
}

// TestOperators: a line can have each operator that a format may name, and Istio's fields in JSON are one object.
func TestOperators(t *testing.T) {
	for _, name := range accesslog.Operators {
		if operators[name] == nil {
			t.Errorf("nothing says what %s is", name)
		}
	}
	if len(operators) != len(accesslog.Operators) {
		t.Errorf("%d operators, package accesslog names %d", len(operators), len(accesslog.Operators))
	}
	l, err := NewAccessLog(&workloadpb.AccessLog{File: "/x", Fields: accesslog.DefaultFields()})
	if err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if err := json.Unmarshal(l.Append(nil, request()), &got); err != nil || len(got) != len(accesslog.DefaultFields()) || got["response_code"] != 418.0 || got["path"] != "/status/418?a=b" {
		t.Errorf("%v, %v", got, err)
	}
}

func TestRecord(t *testing.T) {
	l, err := NewAccessLog(&workloadpb.AccessLog{Name: "calls", Text: "%REQ(:METHOD)%", Fields: map[string]string{"code": "%RESPONSE_CODE%", "route": "%ROUTE_NAME%", "none": "%REQUESTED_SERVER_NAME%"}})
	if err != nil {
		t.Fatal(err)
	}
	r := l.Record(request())
	var names []string
	for _, a := range r.Attributes {
		names = append(names, a.Key)
	}
	if r.Body.GetStringValue() != "GET" || len(r.TraceId) != 16 || !slices.Equal(names, []string{"log_name", "code", "route"}) || r.Attributes[1].Value.GetIntValue() != 418 || r.ObservedTimeUnixNano-r.TimeUnixNano != 4e6 {
		t.Errorf("%v", r)
	}
}

func wants(t *testing.T, text string, e *accesslog.Entry) bool {
	t.Helper()
	c, err := expression.Compile(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	l, err := NewAccessLog(&workloadpb.AccessLog{File: "/x", Only: &workloadpb.CallCondition{Program: c.Program}})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return l.Wants(e)
}

func TestConditions(t *testing.T) {
	for text, want := range map[string][2]bool{ // of the request, of the connection
		"true":                 {true, true},
		"response.code >= 400": {true, false},
		"response.code >= 500": {false, false},
		`request.duration > duration("1s") || response.code == 418`:                                         {true, true},
		"connection.mtls && request.url_path.endsWith('/418')":                                              {true, false},
		"has(request.useragent)":                                                                            {true, false},
		"!has(request.useragent) || !(request.useragent.startsWith('Amazon-Route53-Health-Check-Service'))": {true, true},
		"request.path.matches('^/status/[0-9]+')":                                                           {true, false},
		"source.port == 46520 && destination.port == 8000":                                                  {true, false},
		"request.time > timestamp('2020-01-01T00:00:00Z')":                                                  {true, false},
		"connection.uri_san_peer_certificate.contains('/sa/web')":                                           {true, false},
		"response.grpc_status == 0":                                                                         {false, false},
		"request.query == 'a=b' && size(request.path) > 3 && request.method in ['GET', 'X']":                {true, false},
	} {
		if got := [2]bool{wants(t, text, request()), wants(t, text, connection())}; got != want {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}
}

// TestAttributes: each name that a condition may use is one that some call has, and of the type that it is read for.
func TestAttributes(t *testing.T) {
	all := request()
	all.GRPC, all.Failure, all.ServerName, all.Termination = "0", "a", "b", "c"
	for of, fields := range expression.Attributes() {
		for name := range fields {
			if text := of + "." + name; !wants(t, text+" == "+text, all) {
				t.Errorf("no call has %s", text)
			}
		}
	}
}

func BenchmarkLine(b *testing.B) {
	c, err := expression.Compile("response.code >= 400 && !request.path.startsWith('/health')")
	if err != nil {
		b.Fatal(err)
	}
	l, err := NewAccessLog(&workloadpb.AccessLog{File: "/x", Only: &workloadpb.CallCondition{Program: c.Program}})
	if err != nil {
		b.Fatal(err)
	}
	e, out := request(), []byte{}
	b.ReportAllocs()
	for b.Loop() {
		if !l.Wants(e) {
			b.Fatal("not wanted")
		}
		out = l.Append(out[:0], e)
	}
	if !strings.HasSuffix(string(out), "default\n") {
		b.Fatal(string(out))
	}
}
