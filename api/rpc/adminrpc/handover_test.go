package adminrpc

import (
	"context"
	"errors"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/admin"
)

// handing hands over what it is asked to delete.
type handing struct {
	UnimplementedConfigServer
	refused error
}

func (h handing) Delete(ctx context.Context, q *admin.DeleteRequest) (*admin.DeleteResponse, error) {
	if h.refused != nil {
		return nil, h.refused
	}
	handed, err := HandOver(ctx, &admin.Write{Kind: "Service", Name: "a"}, &admin.Write{Kind: "Service", Name: "b", Json: []byte{0, 255}, Expect: -1})
	if err == nil && !handed {
		err = errors.New("nobody writes")
	}
	return &admin.DeleteResponse{}, err
}

// TestHandOver: a caller that writes gets what is to be written, in order, after the call has succeeded; for any other the call fails.
func TestHandOver(t *testing.T) {
	t.Run("in the response", func(t *testing.T) { testHandOver(t, 2, HandingOver()) })
	t.Run("from an earlier control plane", func(t *testing.T) { testHandOver(t, 0) })
}

func testHandOver(t *testing.T, inResponse int, options ...grpc.ServerOption) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(options...)
	RegisterConfigServer(server, handing{})
	go server.Serve(l)
	t.Cleanup(server.Stop)
	call := func(options ...grpc.DialOption) error {
		t.Helper()
		conn, err := grpc.NewClient(l.Addr().String(), append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, err = NewConfigClient(conn).Delete(t.Context(), &admin.DeleteRequest{})
		return err
	}
	var got []*admin.Write
	failed := errors.New("forbidden")
	taking := func(err error) grpc.DialOption {
		return TakingOver(func(_ context.Context, writes []*admin.Write) error { got = writes; return err })
	}
	if err := call(taking(nil)); err != nil || len(got) != 2 || got[0].Name != "a" || !proto.Equal(got[1], &admin.Write{Kind: "Service", Name: "b", Json: []byte{0, 255}, Expect: -1}) {
		t.Errorf("handed over: %v, %v", got, err)
	}
	if err := call(taking(failed)); !errors.Is(err, failed) {
		t.Errorf("a write that fails: %v", err)
	}
	for _, c := range []struct {
		client     string
		inResponse int
	}{{"response", inResponse}, {"1", 0}} {
		var trailer metadata.MD
		err := call(grpc.WithUnaryInterceptor(func(ctx context.Context, method string, q, r any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, _ ...grpc.CallOption) error {
			defer func() { got = r.(*admin.DeleteResponse).GetWrites() }()
			return invoke(metadata.AppendToOutgoingContext(ctx, writesKey, c.client), method, q, r, conn, grpc.Trailer(&trailer))
		}))
		if err != nil || len(got) != c.inResponse || len(trailer.Get(writeKey)) != 2-c.inResponse {
			t.Errorf("client %q: %d writes in the response and %d in the trailer, %v; want %d of 2 in the response", c.client, len(got), len(trailer.Get(writeKey)), err, c.inResponse)
		}
	}
	if err := call(); err == nil {
		t.Error("the call succeeds for who writes nothing")
	}
}
