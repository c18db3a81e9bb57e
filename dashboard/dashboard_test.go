//go:build integration

package dashboard

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/api/tappb"
)

const bearer = "a token for programs"

// plane is a control plane with one service, or one that has not started yet.
type plane struct {
	adminrpc.UnimplementedMeshServer
	asked   atomic.Int64
	healthy atomic.Uint32
	away    atomic.Bool
	tapped  atomic.Pointer[tappb.Filter]
	left    atomic.Int64
	name    string
	config  adminrpc.ConfigServer // nil: it has none
}

func (p *plane) ListServices(context.Context, *adminpb.ListServicesRequest) (*adminpb.ListServicesResponse, error) {
	p.asked.Add(1)
	if p.away.Load() {
		return nil, status.Error(codes.Unavailable, "it is starting")
	}
	return &adminpb.ListServicesResponse{Services: []*adminpb.Service{{Namespace: "shop", Name: p.name, Clusters: []*adminpb.ServiceCluster{{Name: "east", Healthy: p.healthy.Load(), Total: 9}}}}}, nil
}

func (*plane) Stat(context.Context, *adminpb.StatRequest) (*adminpb.StatResponse, error) {
	return &adminpb.StatResponse{}, nil
}

// serve gives the address of a dashboard that shows p.
func serve(t *testing.T, p *plane) (*Server, string) {
	t.Helper()
	return serveWith(t, p, Config{Bearer: bearer})
}

func serveWith(t *testing.T, p *plane, c Config) (*Server, string) {
	t.Helper()
	inside, g := bufconn.Listen(1<<16), grpc.NewServer()
	adminrpc.RegisterMeshServer(g, p)
	if p.config != nil {
		adminrpc.RegisterConfigServer(g, p.config)
	}
	go func() { _ = g.Serve(inside) }() // ends with Stop
	conn, err := grpc.NewClient("passthrough:admin", append(rpcerror.ClientOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return inside.DialContext(ctx) }))...)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c.Admin = conn
	s := New(c)
	go func() { _ = s.Serve(listener) }() // ends with Close
	t.Cleanup(func() { s.Close(); conn.Close(); g.Stop() })
	return s, listener.Addr().String()
}

// get asks as a program, or as nobody.
func get(t *testing.T, address, path string, known bool) *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	if known {
		r.Header.Set("Authorization", "Bearer "+bearer)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { answer.Body.Close() })
	return answer
}

func TestServer(t *testing.T) {
	_, address := serve(t, &plane{name: "reviews"})
	for _, test := range []struct {
		path  string
		known bool
		want  int
		says  string
	}{
		{"/healthz", false, http.StatusOK, "ok"},
		{"/", false, http.StatusOK, `<div id="app">`},
		{"/service/shop/reviews?sort=-rate", false, http.StatusOK, `<div id="app">`},
		{"/../../etc/passwd", false, http.StatusOK, `<div id="app">`},
		{"/assets/../index.html", false, http.StatusOK, `<div id="app">`},
		{"/assets/nothing.js", false, http.StatusNotFound, ""},
		{api + "services", false, http.StatusUnauthorized, "isthmus dashboard"},
		{api + "stream?page=services", false, http.StatusUnauthorized, "not_admitted"},
		{api + "services", true, http.StatusOK, `"name":"reviews"`},
		{api + "service/shop/nothing", true, http.StatusBadGateway, ""}, // this control plane knows no edges
		{api + "service/shop", true, http.StatusBadRequest, "service/NAMESPACE/NAME"},
		{api + "service/shop/../../status", true, http.StatusBadGateway, ""},
		{api + "services/shop", true, http.StatusNotFound, ""},
		{api + "nothing", true, http.StatusNotFound, "page not found"},
		{api + "explain?path=" + strings.Repeat("a", longestQuery), true, http.StatusBadRequest, "the limit is"},
		{api + "search?q=REV", true, http.StatusOK, `"name":"shop/reviews"`},
		{api + "search?q=nothing", true, http.StatusOK, `"items":[]`},
		{api + "query?since=long", true, http.StatusBadRequest, "30m"},
		{api + "explain?port=http", true, http.StatusBadRequest, "invalid port"},
		{api + "stream", true, http.StatusBadRequest, "page=NAME"},
		{api + "stream?page=" + strings.Repeat("&page=", mostPages), true, http.StatusBadRequest, "page=NAME"},
	} {
		answer := get(t, address, test.path, test.known)
		text, err := io.ReadAll(answer.Body)
		if err != nil || answer.StatusCode != test.want || !strings.Contains(string(text), test.says) {
			t.Errorf("%.60s: %d %.200s, want %d with %q", test.path, answer.StatusCode, text, test.want, test.says)
		}
	}
}

// TestNames: what others name so that it looks like markup is text in the data, and ends no event.
func TestNames(t *testing.T) {
	name := "</script><img src=x>\n\ndata: \u202eevil"
	_, address := serve(t, &plane{name: name})
	e := newReader(t, get(t, address, api+"stream?page=services", true)).next(t)
	var said struct{ Items []struct{ Name string } }
	if err := json.Unmarshal([]byte(e.data), &said); err != nil || said.Items[0].Name != name || strings.Contains(e.data, "<") {
		t.Errorf("%v: %s", err, e.data)
	}
}

// TestLeft: nobody is asked for what nobody looks at.
func TestLeft(t *testing.T) {
	s, _ := serve(t, &plane{name: "reviews"})
	for range 3 {
		for range s.feeds.follow(t.Context(), []ask{{scope: scope.All(), page: "services"}}, nil) {
			break // the browser has gone
		}
		if len(s.feeds.open) != 0 {
			t.Error("the control plane is still asked for what nobody looks at")
		}
	}
}
