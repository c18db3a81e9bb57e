package shop

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"isthmus.dev/isthmus/demo/shop/shoppb"
)

// spy notes the trace that a call of gRPC is part of.
type spy struct {
	shoppb.UnimplementedEchoServer
	got chan string
}

func (s spy) Call(ctx context.Context, _ *shoppb.CallRequest) (*shoppb.CallResponse, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	s.got <- md.Get("traceparent")[0]
	return &shoppb.CallResponse{}, nil
}

// TestHandsTraceOn: what an instance asks because of a request is of the same trace, by HTTP and by gRPC.
func TestHandsTraceOn(t *testing.T) {
	const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	got := make(chan string, 2)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got <- r.Header.Get("Traceparent")
		_ = json.NewEncoder(w).Encode(east)
	}))
	defer web.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	shoppb.RegisterEchoServer(server, spy{got: got})
	go func() { _ = server.Serve(listener) }() // ends with Stop
	defer server.Stop()

	address, _ := start(t, Config{Instance: east, Calls: []Target{
		{Service: "reviews", Protocol: HTTP, Address: web.Listener.Addr().String()}, {Service: "inventory", Protocol: GRPC, Address: listener.Addr().String()},
	}}, HTTP)
	r := request(t, "GET", "http://"+address+"/", nil)
	r.Header.Set("Traceparent", parent)
	if _, a, _ := ask(t, r); a.Calls["reviews"].Error+a.Calls["inventory"].Error != "" {
		t.Fatalf("calls failed: %+v", a.Calls)
	}
	for range 2 {
		if said := <-got; said != parent {
			t.Errorf("a call is of trace %q, want %q", said, parent)
		}
	}
}
